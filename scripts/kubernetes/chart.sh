#!/usr/bin/env bash
# Checks the chart without a cluster: lints and renders it with each file of helm/ci for three versions of Kubernetes, compares the
# result with helm/ci/rendered, and validates it with the schemas of Kubernetes and `vedette check`. Also checks that wrong values are
# refused and that the alerts are valid.
set -euo pipefail

usage() {
  cat <<'EOF'
Usage: chart.sh [update]       update: write the rendered files to helm/ci/rendered

From the environment:
  BIN=FILE                     the vedette binary for checking the rendered settings [not checked]
  HELM, PROMTOOL=FILE          [from PATH, or from packages]

Exit status: 0 passed, or helm is missing; 1 failed, 2 wrong usage.
EOF
}

case ${1-} in
  -h | --help | help) usage && exit ;;
  '' | update) ;;
  *) usage >&2 && exit 2 ;;
esac
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=scripts/kubernetes/tools.sh
. scripts/kubernetes/tools.sh
if [[ -z $HELM || -z $VALIDATE ]]; then
  echo "chart.sh: helm, or Python's kubernetes-validate, is missing and cannot be installed with micromamba or pip; the chart is not checked"
  exit 0
fi
export HELM PROMTOOL BIN=${BIN-}
exec "$VALIDATE" scripts/kubernetes/chart.py "$@"
