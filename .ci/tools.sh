# shellcheck shell=bash
# To be sourced in the repository's root. Puts the tools that .ci/install provides first in PATH, also before they are installed.

# Outside the clone, so that a fresh clone finds the tools and the built dependencies.
cache=$(realpath -m "${CI_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/vedette-ci}")
tools=$(realpath -m "${TOOLS:-$cache/tools}")
export PATH=$tools/bin:$PATH
