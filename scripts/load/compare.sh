#!/usr/bin/env bash
# Compares the cost per operation with that of Kamailio in the same shape, and with that of an older binary.
set -euo pipefail

usage() {
  cat <<'USAGE'
Usage: compare.sh [TABLE...]

Measures two servers in turns for each table [one cluster, and with OLD also old]. With the servers on core 0 and the load on core 1:

  one       one manager, synced to disk, beside one Kamailio, in memory
  cluster   a dispatcher and three managers, synced to disk, beside a Kamailio dispatcher and three DMQ nodes, in memory
  old       that cluster beside the same cluster of the binary OLD

On all cores, beside OLD:

  unpinned  the rows of `old`
  idle      a manager of an idle cluster, with 1 group and with 32
  office    the office day: the CPU time of all processes, their memory, and the time within which 99 % of the lamps follow

A row has the cost of all processes of each side, and their ratio: medians of the rounds. Then follow the lowest and the highest ratio
of a single round. One more round counts wake-ups and system calls, except in `office` and the bursts.
Below each table is what was lost or refused.

  BIN=FILE        the vedette binary [built by cargo build --profile dist]
  OLD=FILE        an older vedette binary, built with the same profile [none]
  ROWS=NAME,...   the rows of the first four tables [paced,saturated]
                    paced, or single rows: lamps (50 changes a second, each to 20 lamps), lamp (200, each to one lamp)
                    saturated, or single rows: notify100, notify10, subscribe, refresh, publish64, publish16, change
                    bursts, or single rows: power (all phones subscribe with digests within 10 s), crowd (2,000 watchers of one user)
  AT_ONCE=1       load both sides of those rows at the same time, so that a busy host slows both alike; the default table is `old`
  COUNT=0         do not count wake-ups and system calls
  PRESLOAD=FILE   the load generator [built by cargo build --profile dist -p vedette-load]
  SECONDS_EACH=N  seconds per measurement [3; 60 for `office`]
  REPEAT=N        rounds [3]
  USERS=N         the users of `office` and `power` [10000]
  JSON=FILE       also write the figures of all rounds to this file

Needs Python 3.10, taskset, pgrep, and two cores. `one` and `cluster` need kamailio with its presence modules (Debian: kamailio,
kamailio-presence-modules). Counting needs perf (Debian: linux-perf) and the right to read tracepoints, which root has.

Exit status: 0 done, 1 a server or a measurement failed, 2 wrong usage or a missing program.
USAGE
}

if (($#)); then
  tables=("$@")
elif [[ ${AT_ONCE-} == 1 ]]; then
  tables=(old)
else
  tables=(one cluster ${OLD:+old})
fi
programs=(taskset pgrep python3)
for table in "${tables[@]}"; do
  case $table in
    one | cluster) programs+=(kamailio) ;;
    old | unpinned | idle | office)
      [[ -n ${OLD-} ]] || { echo "compare.sh: the table $table compares with an older binary; name it in OLD" >&2; exit 2; }
      ;;
    -h | --help | help) usage && exit ;;
    *) usage >&2 && exit 2 ;;
  esac
done

load=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
# shellcheck source=scripts/load/programs.sh
. "$load/programs.sh"

# Debian installs kamailio there.
PATH+=:/usr/sbin
for program in "${programs[@]}"; do
  command -v "$program" >/dev/null || { echo "compare.sh: $program is missing; see --help" >&2; exit 2; }
done
[[ -z ${OLD-} ]] || provide OLD vedette
provide BIN vedette
provide PRESLOAD vedette-load
PYTHONDONTWRITEBYTECODE=1 exec python3 "$load/compare.py" "${tables[@]}"
