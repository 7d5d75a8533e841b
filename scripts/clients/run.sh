#!/usr/bin/env bash
set -euo pipefail

usage() {
  cat <<'USAGE'
Usage: scripts/clients/run.sh BINARY

Starts `vedette up`, generates a Python and a TypeScript client from its OpenAPI description, checks the types of a program for
each, and runs both programs: they write and read people, call rules and calendars. Generated code stays in a temporary folder.

Needs curl, Node.js 26 and the generators, which `.ci/install clients` provides. Exit status: 0 passed, 1 failed, 2 wrong usage.
USAGE
}

main() {
  case ${1-} in -h | --help | help) usage && exit ;; esac
  (($# == 1)) || { usage >&2 && exit 2; }
  binary=$(realpath -e "$1")
  cd "$(dirname "${BASH_SOURCE[0]}")/../.."
  # shellcheck source=.ci/tools.sh
  . .ci/tools.sh

  folder=$(mktemp -d)
  trap finish EXIT
  cp scripts/clients/program.{py,mts} "$folder"
  cd "$folder"
  start_server
  curl --fail --silent --show-error "$api/v1/openapi.json" >openapi.json
  check_python
  check_typescript
}

# Sets `server`, `api` and `token`.
start_server() {
  token=token-of-the-generated-clients-$SRANDOM
  printf '[http]\ntoken = "%s"\n' "$token" >vedette.toml
  api=http://127.0.0.1:$(free_port)
  "$binary" up --managers 1 --auth directory --sip "127.0.0.1:$(free_port)" --http "${api#http://}" \
    --data data --config vedette.toml >server.log 2>&1 &
  server=$!
  local deadline=$((SECONDS + 60))
  until grep --quiet --no-messages 'Vedette is serving' server.log && curl --fail --silent "$api/readyz" >/dev/null; do
    if ((SECONDS > deadline)) || ! kill -0 "$server" 2>/dev/null; then cat server.log >&2 && exit 1; fi
    sleep 0.2
  done
}

free_port() {
  python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])'
}

check_python() {
  local bin=$tools/python/bin
  echo 'post_hooks: []' >generator.yaml
  "$bin/openapi-python-client" generate --path openapi.json --config generator.yaml --meta none --output-path vedette_client
  "$bin/mypy" --strict --follow-imports silent program.py
  "$bin/python" program.py "$api" "$token"
}

check_typescript() {
  ln -s "$tools/node/node_modules" .
  node_modules/.bin/openapi-typescript openapi.json --output vedette.d.mts
  # Not .bin/tsc, which may belong to the generator's TypeScript 5.
  node_modules/typescript-7/bin/tsc --noEmit --strict --erasableSyntaxOnly --skipLibCheck --module nodenext program.mts
  node program.mts "$api" "$token"
}

finish() {
  if [[ -n ${server-} ]] && kill "$server"; then wait "$server" || true; fi
  rm -rf "$folder"
}

main "$@"
