# shellcheck shell=bash
# Finds the tools of the chart's checks. To be sourced. Missing tools are extracted from packages to a permanent folder; the variables of
# those that are not available stay empty.

# shellcheck disable=SC2034 # used by those who source this
tools=${TOOLS:-${CARGO_TARGET_DIR:-$(dirname "${BASH_SOURCE[0]}")/../../target}/tools}
mkdir -p "$tools"
tools=$(realpath "$tools")

HELM=${HELM:-$(command -v helm || true)}
if [[ -z $HELM ]]; then
  if [[ ! -x $tools/conda/bin/helm ]] && command -v micromamba >/dev/null; then
    micromamba create -y -p "$tools/conda" -c conda-forge kubernetes-helm=4.2.0 >/dev/null 2>&1 || true
  fi
  [[ ! -x $tools/conda/bin/helm ]] || HELM=$tools/conda/bin/helm
fi

PROMTOOL=${PROMTOOL:-$(command -v promtool || true)}
if [[ -z $PROMTOOL ]]; then
  if [[ ! -x $tools/promtool ]] && command -v apt-get >/dev/null; then
    (
      cd "$(mktemp -d)" && apt-get download prometheus && dpkg -x ./*.deb . && mv usr/bin/promtool "$tools/" && rm -rf "$PWD"
    ) >/dev/null 2>&1 || true
  fi
  [[ ! -x $tools/promtool ]] || PROMTOOL=$tools/promtool
fi

# A Python with the schemas of Kubernetes.
VALIDATE=$tools/python/bin/python
if ! "$VALIDATE" -c 'import kubernetes_validate' 2>/dev/null; then
  (python3 -m venv "$tools/python" && "$tools/python/bin/pip" install -q kubernetes-validate) >/dev/null 2>&1 || VALIDATE=
fi
