#!/usr/bin/env bash
# Compares the cost per operation with that of Kamailio in the same shape, and with that of an older binary.
set -euo pipefail

usage() {
  cat <<'USAGE'
Usage: compare.sh [TABLE...]

Measures two servers in turns for each table [one database cluster; with OLD also old, with SHIPPED also shipped]. Both require a digest
in each request. With the servers on core 0 and the load on core 1:

  one       one manager, synced to disk, beside one Kamailio, in memory
  database  that manager beside one Kamailio that writes through to MariaDB, synced to disk; the database's CPU time counts
  old-one   that manager beside one of the binary OLD
  shipped   the table `one` for the binary SHIPPED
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
  SHIPPED=FILE    the same version as BIN, built by scripts/release.sh [none]
  ROWS=NAME,...   the rows of all tables but `idle` and `office` [paced,saturated]
                    paced, or single rows: lamps (50 changes a second, each to 20 lamps), lamp (200, each to one lamp),
                      key (500 new keys a second, each with its challenge)
                    saturated, or single rows: keys (4,000 such keys within a second), notify100, notify10, subscribe, refresh,
                      publish64, publish16, change
                    bursts, or single rows: power (all phones subscribe within 10 s), crowd (2,000 watchers of one user)
  DIGEST=0        no authentication, except in `power` and `office`
  SETTLE=0        with digests, do not wait for the end of Vedette's first minute, in which it checks each new subscription twice
  ALLOCATOR=NAME  Kamailio's memory allocator: fm, which is the fastest, tlsf, or its own default qm [fm]
  AT_ONCE=1       load both sides of those rows at the same time, so that a busy host slows both alike; the default table is `old`
  COUNT=0         do not count wake-ups and system calls
  PRESLOAD=FILE   the load generator [built by cargo build --profile dist -p vedette-load]
  SECONDS_EACH=N  seconds per measurement [3; 60 for `office`]
  REPEAT=N        rounds [3]
  USERS=N         the users of `office` and `power` [10000]
  JSON=FILE       also write the figures of all rounds to this file

Needs Python 3.10, taskset, pgrep, and two cores. `one`, `shipped` and `cluster` need Debian's kamailio and kamailio-presence-modules.
`database` also needs kamailio-mysql-modules and mariadb-server-core; without them it is no default. Counting needs perf (linux-perf)
and the right to read tracepoints, which root has. `.ci/install load` installs all of them.

Exit status: 0 done, 1 a server or a measurement failed, 2 wrong usage or a missing program.
USAGE
}

# Debian installs kamailio and mariadbd there.
PATH+=:/usr/sbin

has_module() { # NAME
  local folder folders
  command -v kamailio >/dev/null || return
  IFS=: read -ra folders < <(kamailio -I | sed -n 's/.*Default paths to modules: *//p')
  for folder in "${folders[@]}"; do
    [[ ! -f $folder/$1.so ]] || return 0
  done
  return 1
}

# Prints the Debian packages that a table needs and that are not installed.
missing_packages() { # TABLE
  command -v kamailio >/dev/null || echo kamailio
  has_module presence || echo kamailio-presence-modules
  [[ $1 == database ]] || return 0
  has_module db_mysql || echo kamailio-mysql-modules
  command -v mariadbd >/dev/null || echo mariadb-server-core
}

if (($#)); then
  tables=("$@")
elif [[ ${AT_ONCE-} == 1 ]]; then
  tables=(old)
elif missing=$(missing_packages database) && [[ -n $missing ]]; then
  echo "compare.sh: the table database is left out; it needs the Debian packages ${missing//$'\n'/ }" >&2
  tables=(one cluster ${OLD:+old} ${SHIPPED:+shipped})
else
  tables=(one database cluster ${OLD:+old} ${SHIPPED:+shipped})
fi
programs=(taskset pgrep python3)
for table in "${tables[@]}"; do
  case $table in
    one | database | shipped | cluster)
      missing=$(missing_packages "$table")
      if [[ -n $missing ]]; then
        echo "compare.sh: the table $table needs the Debian packages ${missing//$'\n'/ }; install them, or run .ci/install load" >&2
        exit 2
      fi
      [[ $table != shipped || -n ${SHIPPED-} ]] || { echo "compare.sh: the table shipped needs a binary; name it in SHIPPED" >&2; exit 2; }
      ;;
    old | old-one | unpinned | idle | office)
      [[ -n ${OLD-} ]] || { echo "compare.sh: the table $table compares with an older binary; name it in OLD" >&2; exit 2; }
      ;;
    -h | --help | help) usage && exit ;;
    *) usage >&2 && exit 2 ;;
  esac
done

load=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
# shellcheck source=scripts/load/programs.sh
. "$load/programs.sh"

for program in "${programs[@]}"; do
  command -v "$program" >/dev/null || { echo "compare.sh: $program is missing; see --help" >&2; exit 2; }
done
[[ -z ${OLD-} ]] || provide OLD vedette
[[ -z ${SHIPPED-} ]] || provide SHIPPED vedette
provide BIN vedette
provide PRESLOAD vedette-load
PYTHONDONTWRITEBYTECODE=1 exec python3 "$load/compare.py" "${tables[@]}"
