#!/usr/bin/env bash
# Takes three managers from the release before the previous one to this release, and checks their data after each step:
#
# 1. The upgrade to the previous release is not finished. Processes of this release refuse to start, and change nothing.
# 2. One data folder is lost, and that manager starts with an empty one. The cluster raises its level by itself.
# 3. That manager stays away. The cluster waits, and serves after `vedette ctl upgrade finish`.
set -euo pipefail

readonly ARGUMENTS="OLDER_BINARY PREVIOUS_BINARY NEW_BINARY"
scripts=$(realpath "$(dirname "${BASH_SOURCE[0]}")/..")
readonly scripts
# shellcheck source=scripts/ports.sh
. "$scripts/ports.sh"

main() {
  [[ $# == 3 && -x $1 && -x $2 && -x $3 ]] || { echo "Usage: skipping.sh $ARGUMENTS" >&2 && exit 2; }
  older=$(realpath "$1") previous=$(realpath "$2") new=$(realpath "$3")
  folder=$(mktemp -d)
  DIR=$folder/cluster SIP=127.0.0.1:$(free_port) HTTP=127.0.0.1:$(free_port)
  export DIR SIP HTTP AUTH=open
  trap end EXIT

  write_data
  start_beside_unfinished_upgrade
  start_with_empty_folder
  start_without_third_manager
}

write_data() {
  local new=$older # for `ctl`
  cluster "$older" start 3
  old_level=$(level)
  eventually "the group is split" ctl group split
  eventually "a rule of the domain is stored" ctl policy @vedette.test block eve@vedette.test
  eventually "a person is stored" ctl people add alice@vedette.test --name "Alice Archer"
  echo "{\"server\": \"127.0.0.1:$(free_port)\"}" >"$folder/pbx.json"
  eventually "a PBX is stored" ctl pbx vedette.test --set "$folder/pbx.json"
  eventually "a status is stored" ctl publish alice@vedette.test away --note "Before the upgrade"
  cluster "$older" stop
  cp -a "$DIR" "$folder/copy"
}

start_beside_unfinished_upgrade() {
  local role refusal
  cluster "$previous" start
  cluster "$previous" kill 1
  cp -a "$DIR/manager-1" "$folder/before"
  for role in manager:manager-1 dispatcher:dispatcher; do
    if refusal=$(timeout 60 "$new" "${role%:*}" --config "$DIR/${role#*:}.toml" 2>&1); then
      fail "the new ${role%:*} has ended without an error"
    fi
    [[ $refusal == *"one release at a time"* ]] || fail "the new ${role%:*} names no remedy: $refusal"
  done
  diff --recursive --brief "$folder/before" "$DIR/manager-1" || fail "the refused manager has changed its data folder"
  cluster "$previous" restart 1
  [[ $(level) == "$old_level" ]] || fail "the level has changed"
  check_data "beside an unfinished upgrade the new release refuses to start: ${refusal##*$'\n'}"
}

start_with_empty_folder() {
  lose_third_folder
  cluster "$new" start
  [[ $(level) == $((old_level + 1)) ]] || fail "the cluster is at level $(level)"
  check_data "with an empty third folder the cluster has raised itself"
  eventually "the upgrade is finished" ctl upgrade finish
  eventually "the level rises" has_level $((old_level + 2))
  check_data "the upgrade is finished"
}

start_without_third_manager() {
  local process
  lose_third_folder
  for process in manager-1 manager-2 dispatcher; do
    "$new" "${process%-*}" --config "$DIR/$process.toml" >"$DIR/$process.log" 2>&1 &
  done
  eventually "the log names the silent manager and the remedy" grep -q 'upgrade finish.*manager-3' "$DIR/manager-1.log"
  has_level "$old_level" || fail "the cluster has raised itself without manager-3"
  ! ctl presence alice@vedette.test >/dev/null 2>&1 || fail "the cluster serves at level $old_level"
  eventually "the operator raises the level" shows "was raised to level" upgrade finish
  eventually "the level rises" has_level $((old_level + 1))
  check_data "without the third manager the cluster serves after the operator's command"
}

# Returns to the data of the older release.
lose_third_folder() {
  cluster "$new" stop
  rm -rf "$DIR"
  cp -a "$folder/copy" "$DIR"
  rm -rf "$DIR/manager-3"
}

check_data() { # STEP
  eventually "the status is there" shows "Before the upgrade" presence alice@vedette.test
  eventually "the rule is there" shows eve@ policy @vedette.test
  eventually "the person is there" shows "Alice Archer" people list
  eventually "the PBX is there" shows 127.0.0.1 pbx
  eventually "a change is stored" ctl publish bob@vedette.test away
  echo "skipping.sh: $1; nothing was lost"
}

shows() { # TEXT COMMAND...
  [[ $(ctl "${@:2}" 2>&1) == *"$1"* ]]
}

has_level() { # LEVEL
  [[ $(level) == "$1" ]]
}

level() {
  ctl --json upgrade | grep -oE '"level": *[0-9]+' | grep -oE '[0-9]+'
}

eventually() { # EVENT COMMAND...
  local deadline=$((SECONDS + 60)) output
  until output=$("${@:2}" 2>&1); do
    ((SECONDS < deadline)) || fail "waited in vain until $1: $output"
    sleep 0.25
  done
}

cluster() { # BINARY COMMAND...
  BIN=$1 "$scripts/cluster/local.sh" "${@:2}" >/dev/null
}

ctl() {
  VEDETTE_TOKEN=$(sed -n 's/^TOKEN=//p' "$DIR/cluster") "$new" ctl --api "http://$HTTP" "$@"
}

fail() {
  echo "skipping.sh: FAILED: $*" >&2
  exit 1
}

end() {
  local status=$? pid
  for pid in $(jobs -p); do kill "$pid" 2>/dev/null || true; done
  wait
  [[ ! -f $DIR/cluster ]] || cluster "$new" stop || true
  if ((status == 0)); then rm -rf "$folder"; else echo "skipping.sh: logs and data are in $DIR" >&2; fi
}

main "$@"
