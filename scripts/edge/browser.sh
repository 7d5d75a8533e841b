#!/usr/bin/env bash
# Tests softphones in headless Chromium over WebSocket and secure WebSocket with a UDP phone at another dispatcher.
set -euo pipefail

usage() {
  cat <<'USAGE'
Usage: browser.sh

A page with JsSIP and one with SIP.js register as bob over ws and wss, and watch alice, who publishes over UDP at another
dispatcher. The page with SIP.js also publishes, and alice watches bob. Exits with 0 if all got the state of the other.

  BIN=FILE  the vedette binary [built by cargo build --release]
  KEEP=1    keep the folder with configurations and logs

Needs chromium, Node.js 26 with npm (for JsSIP, SIP.js and esbuild in a temporary folder), and certutil (libnss3-tools) to add
a temporary CA to the browser.
USAGE
}

# shellcheck source=scripts/edge/common.sh
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"

readonly LIBRARIES=(jssip@3.13.8 sip.js@0.21.2 esbuild@0.28.2)

main() {
  local tool library
  for tool in chromium npm certutil; do
    command -v "$tool" >/dev/null || fail "$tool is missing; see --help"
  done
  begin_with_two
  bundle
  trust_certificate
  local sip ws wss
  # shellcheck disable=SC2154 # start_dispatcher sets them
  read -r _ _ ws wss sip _ <<<"$ports_one $ports_two"
  for library in jssip sip.js; do
    browse "$sip" "$library" "ws://127.0.0.1:$ws"
    browse "$sip" "$library" "wss://127.0.0.1:$wss"
  done
}

browse() { # SIP-PORT LIBRARY URL
  python3 "$edge/browser.py" "$DOMAIN" "$folder/page" "$@"
}

# Bundles the page and the libraries into one file.
bundle() {
  mkdir -p "$folder/npm" "$folder/page"
  npm install --silent --no-audit --no-fund --prefix "$folder/npm" "${LIBRARIES[@]}" >"$folder/npm.log" 2>&1 ||
    fail "npm cannot fetch the libraries: $(tail -n 3 "$folder/npm.log")"
  cp "$edge/browser.js" "$folder/npm/page.js"
  (cd "$folder/npm" && node_modules/.bin/esbuild page.js --bundle --log-level=error --outfile="$folder/page/page.js")
  echo '<!doctype html><title>softphone</title><script src="page.js"></script>' >"$folder/page/index.html"
}

# Adds the CA to the browser, whose home is the folder of the page.
trust_certificate() {
  mkdir -p "$folder/page/.pki/nssdb"
  certutil -d "sql:$folder/page/.pki/nssdb" -N --empty-password
  certutil -d "sql:$folder/page/.pki/nssdb" -A -t C,, -n throw-away -i "$folder/ca.crt"
}

main
