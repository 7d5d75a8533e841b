#!/usr/bin/env bash
# Compares the CPU time per operation with that of Kamailio, which runs on the same core.
set -euo pipefail

usage() {
  cat <<'USAGE'
Usage: compare.sh

Starts a dispatcher with three managers, which replicate to synced disks, and Kamailio, which keeps its state in memory and in one place. Both
run on core 0 and are loaded in turns from core 1. Prints the CPU time of both for each operation, and their ratio: medians of several rounds.
The last column has the lowest and the highest ratio of a single round.

  BIN=FILE        the vedette binary [built by cargo build --profile dist]
  PRESLOAD=FILE   the load generator [../shared/bench/presload, built by cargo build --release there]
  SECONDS_EACH=N  seconds per measurement [3]
  REPEAT=N        rounds [3]

Needs kamailio with its presence modules (Debian: kamailio, kamailio-presence-modules), taskset, and two cores.
USAGE
}

root=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../..")
BIN=${BIN:-$root/target/dist/vedette}
PRESLOAD=${PRESLOAD:-$root/../shared/bench/presload/target/release/presload}
REPEAT=${REPEAT:-3} SECONDS_EACH=${SECONDS_EACH:-3}
export BIN PIN=1

# shellcheck source=scripts/load/measure.sh
. "$(dirname "${BASH_SOURCE[0]}")/measure.sh"

main() {
  local round
  case ${1-} in
    '') ;;
    -h | --help | help) usage && exit ;;
    *) usage >&2 && exit 2 ;;
  esac
  for program in "$BIN" "$PRESLOAD" kamailio taskset; do
    command -v "$program" >/dev/null || { echo "$0: $program is missing; see --help" >&2; exit 2; }
  done
  folder=$(mktemp -d)
  trap end EXIT
  begin_cluster open
  begin_kamailio
  vedette=$SIP
  for ((round = 1; round <= REPEAT; round++)); do
    echo "round $round of $REPEAT" >&2
    in_turns 'NOTIFY, 100 watchers each' cpu_s_per_1000_notify fanout -p 20 -F 100 -c 4 -d "$SECONDS_EACH" --sockets 64
    in_turns 'NOTIFY, 10 watchers each' cpu_s_per_1000_notify fanout -p 100 -F 10 -c 8 -d "$SECONDS_EACH" --sockets 64
    in_turns 'SUBSCRIBE and first NOTIFY' cpu_s_per_1000_subscribe subscribe -s 4000 -p 1000 -n 32 --sockets 64 --refresh
    in_turns 'PUBLISH, 256 outstanding' cpu_s_per_1000_publish publish -p 1000 -c 256 -d "$SECONDS_EACH"
    in_turns 'PUBLISH, 16 outstanding' cpu_s_per_1000_publish publish -p 1000 -c 16 -d "$SECONDS_EACH"
    in_turns 'PUBLISH and its one NOTIFY' cpu_s_per_1000_publish fanout -p 1000 -F 1 -c 16 -d "$SECONDS_EACH" --sockets 64
  done
  table
  echo "one fdatasync: $(fdatasync)"
}

begin_kamailio() {
  kamailio_at=127.0.0.1:$(free_port)
  taskset -c 0 kamailio -f "$load/kamailio.cfg" -A "LISTEN=udp:$kamailio_at" -m 2048 -M 16 -E -DD -Y "$folder" \
    >"$folder/kamailio.log" 2>&1 &
  kamailio=$!
  until answers "$kamailio_at"; do
    kill -0 "$kamailio" 2>/dev/null || { tail -5 "$folder/kamailio.log" >&2; exit 1; }
  done
}

# Sends OPTIONS and waits half a second for the response.
answers() { # ADDRESS
  python3 - "$1" <<'PROBE' 2>/dev/null
import socket, sys
host, port = sys.argv[1].split(":")
probe = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
probe.settimeout(0.5)
probe.connect((host, int(port)))
own = "%s:%d" % probe.getsockname()
probe.send(
    f"OPTIONS sip:{host} SIP/2.0\r\nVia: SIP/2.0/UDP {own};branch=z9hG4bKprobe\r\nFrom: <sip:probe@{own}>;tag=1\r\n"
    f"To: <sip:{host}>\r\nCall-ID: probe@{own}\r\nCSeq: 1 OPTIONS\r\nMax-Forwards: 70\r\nContent-Length: 0\r\n\r\n".encode()
)
sys.exit(not probe.recv(4096).startswith(b"SIP/2.0"))
PROBE
}

end() {
  [[ -z ${kamailio-} ]] || kill "$kamailio" 2>/dev/null || true
  end_cluster
  rm -rf "$folder"
}

in_turns() { # TITLE FIGURE MODE ARGUMENTS
  local title=$1 figure=$2
  shift 2
  # `run` prints what was lost.
  REPEAT=1 SIP=$vedette run "$@" | sed 's/^ */Vedette: /'
  note vedette "$title" "$figure"
  REPEAT=1 SIP=$kamailio_at PIDS=$kamailio run "$@" | sed 's/^ */Kamailio: /'
  note kamailio "$title" "$figure"
}

note() { # SERVER TITLE FIGURE
  printf '%s\t%s\t%s\n' "$1" "$2" "$(figure "$3")" >>"$folder/figures"
  [[ $2 != SUBSCRIBE* ]] ||
    printf '%s\trefresh and NOTIFY\t%s\n' "$1" "$(figure refresh.cpu_s_per_1000_refresh)" >>"$folder/figures"
}

table() {
  printf '%-30s %12s %12s %8s %14s\n' 'CPU us per operation' Vedette Kamailio ratio 'single rounds'
  python3 - "$folder/figures" <<'TABLE'
import statistics, sys
rows = {}
for line in open(sys.argv[1]):
    server, title, seconds = line.rstrip("\n").split("\t")
    rows.setdefault(title, {}).setdefault(server, []).append(float(seconds) * 1000)
for title, costs in rows.items():
    ours, theirs = (statistics.median(costs[server]) for server in ("vedette", "kamailio"))
    rounds = [one / other for one, other in zip(costs["vedette"], costs["kamailio"])]
    print(f"{title:30} {ours:12.1f} {theirs:12.1f} {ours / theirs:8.2f} {min(rounds):7.2f} - {max(rounds):.2f}")
TABLE
}

main "$@"
