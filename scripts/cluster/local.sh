#!/usr/bin/env bash
# Runs a cluster on this machine like `vedette up`, but each role as a process of its own that can be killed and paused. All inner
# sockets are on loopback unless INNER is set; no root is needed. Needs Linux, bash and coreutils.
#
# The folder of a cluster has the file `cluster` (addresses and secrets, chosen at the first start), a TOML file, a log and a pid file
# for each process, and the data of the managers.
set -euo pipefail

usage() {
  cat <<'EOF'
Usage: local.sh COMMAND

  start [N]     start N managers (default 3), a dispatcher with the HTTP API, and an auth-adapter; returns when they serve
  stop          stop all processes; their data stays in DIR
  roll          restart the processes one after the other with the current settings
  renew         issue a new certificate for each process, which reloads it (with TLS=1)
  status        show the processes and `vedette ctl status`
  kill ID       kill -9 of a manager
  restart ID    restart a manager, or start it if it does not run; returns when it has caught up with its leader.
                ID may also be `dispatcher`; then it returns when that serves
  add           add a manager to the running cluster, first one that was removed; returns when it has caught up
  remove [ID]   remove a manager permanently [the last one]; returns when it is no voter
  pause ID      SIGSTOP
  resume ID     SIGCONT; returns when it has caught up

ID is a manager's number or name, or `leader`: the leader of group 1.

From the environment, at `start` and `roll`. The defaults are the values of the last start in DIR, and at the first:
  DIR=FOLDER                     the folder of the cluster [${XDG_RUNTIME_DIR:-/tmp}/vedette-local-UID]
  SIP=ADDR:PORT                  the address for phones [127.0.0.1:5060]
  HTTP=ADDR:PORT                 the HTTP API [127.0.0.1:8080]
  DOMAIN=NAME                    the domain served [vedette.test]
  AUTH=demo|open|directory|accounts:FILE|billing:URL
                                                                  the accounts alice, bob and carol; no authentication; the directory of people;
                                                                  an accounts file; a billing server with the interface vedette.v1.Auth [demo]
  INNER=ADDR                     the address of the processes for each other, also for dispatchers on other hosts [127.0.0.1]
  TLS=0|prefer|1                 mutual TLS between the processes: off, preferred or required; needs openssl [0]
  SECRETS=A,B                    the secrets of the cluster: the first signs, all are accepted [a random one]
  BIN=FILE                       the vedette binary [built by cargo build --release]; also at `restart`

Exit status: 0 done, 1 failed, 2 wrong usage.
EOF
}

readonly GROUP=1     # `leader` is the leader of this group
readonly START_TIME=60 # the longest time for a start, in seconds
readonly JOIN_TIME=300 # for a new manager, which may wait for splits
readonly GRACE=90    # seconds from SIGTERM to SIGKILL
readonly MOST=9      # the most managers of a cluster
readonly DIR=${DIR:-${XDG_RUNTIME_DIR:-/tmp}/vedette-local-$UID}
# The variables in the file `cluster`. NUMBERS are the numbers of the managers in the order of their ports [1 to MANAGERS].
readonly SETTINGS=(
  BIN SIP HTTP DOMAIN AUTH INNER TLS SECRET SECRETS TOKEN MANAGERS NUMBERS SIP_PORTS GRPC_PORTS PROBE_PORTS INNER_PORT
  AUTH_PORT
)

main() {
  local command=${1-} id=${2-}
  declare -gA asked=([BIN]=${BIN-})
  local name
  for name in SIP HTTP DOMAIN AUTH INNER TLS SECRETS; do asked[$name]=${!name-}; done
  load
  case $command in
    start) start "$id" ;;
    stop) stop ;;
    roll) require_cluster && roll ;;
    status) require_cluster && status ;;
    renew) require_cluster && renew ;;
    add) require_cluster && add ;;
    remove) require_cluster && remove "$(manager "${id:-${NUMBERS##* }}")" ;;
    kill | restart | pause | resume)
      require_cluster
      if [[ "$command $id" == 'restart dispatcher' ]]; then
        restart_dispatcher
        return
      fi
      id=$(manager "$id")
      "${command}_manager" "$id"
      ;;
    -h | --help | help) usage ;;
    *)
      usage >&2
      exit 2
      ;;
  esac
}

# --- the cluster ------------------------------------------------------------------------------------------------------

start() { # [N]
  [[ -d $DIR ]] || { mkdir -p "$(dirname "$DIR")" && mkdir -m 700 "$DIR"; }
  [[ -O $DIR ]] || fail "$DIR belongs to another user: set DIR to another folder"
  choose "$1"
  local process
  for process in $(processes); do
    [[ -z $(pid_of "$process") ]] || fail "$process is already running in $DIR: run local.sh stop first"
  done
  keep
  for process in $(processes); do
    write_toml "$process" >"$DIR/$process.toml"
    launch "$process"
  done
  if ! until_true all_serve "the cluster did not become ready"; then
    stop
    exit 1
  fi
  echo "Ready: $MANAGERS managers, SIP on $SIP, HTTP on http://$HTTP, accounts: $AUTH, everything in $DIR"
  echo "Try: VEDETTE_TOKEN=$TOKEN $BIN ctl --api http://$HTTP status"
}

roll() {
  local process
  choose ''
  keep
  for process in $(processes); do
    write_toml "$process" >"$DIR/$process.toml"
    case $process in
      manager-*) restart_manager "${process#manager-}" ;;
      dispatcher) restart_dispatcher ;;
      auth) end auth && launch auth ;;
    esac
  done
}

stop() {
  local managers
  # The dispatcher first, while the managers can still answer pending requests.
  end dispatcher
  read -ra managers <<<"$(names manager)"
  end "${managers[@]}"
  end auth
}

status() {
  local process pid state failed=0
  for process in $(processes); do
    pid=$(pid_of "$process")
    state=alive
    if [[ -z $pid ]]; then
      state=gone failed=1
    elif is_paused "$pid"; then
      state=paused
    fi
    printf '%-12s %-8s %s\n' "$process" "${pid:--}" "$state"
  done
  echo
  ctl status || failed=1
  return $failed
}

renew() {
  [[ $TLS != 0 ]] || fail "the processes use no TLS: start them with TLS=1"
  local process
  for process in $(processes); do issue "$process"; done
}

kill_manager() {
  local pid
  pid=$(running "$1")
  kill -KILL "$pid"
  until_gone "manager-$1"
}

restart_manager() {
  end "manager-$1"
  launch "manager-$1"
  await_manager "$1"
}

add() {
  local number=1 ports
  while [[ " $NUMBERS " == *" $number "* ]]; do ((number += 1)); done
  ((number <= MOST)) || fail "the cluster already has $MOST managers, which is the most"
  [[ -n $(leader) ]] || fail "the cluster does not run or has no leader; see local.sh status"
  ports=$(free_ports 3 "$SIP_PORTS $GRPC_PORTS $PROBE_PORTS")
  read -ra ports <<<"$ports"
  NUMBERS+=" $number" SIP_PORTS+=" ${ports[0]}" GRPC_PORTS+=" ${ports[1]}" PROBE_PORTS+=" ${ports[2]}"
  ((MANAGERS += 1))
  choose_certificates
  # A removed manager does not join again automatically.
  [[ ! -d $DIR/manager-$number ]] || ctl member add "manager-$number" >/dev/null || exit 1
  keep
  write_toml "manager-$number" >"$DIR/manager-$number.toml"
  launch "manager-$number"
  await_manager "$number" "$JOIN_TIME"
  echo "manager-$number has joined"
}

remove() { # NUMBER
  local at numbers sip grpc probe
  ctl member remove "manager-$1" >/dev/null || exit 1
  end "manager-$1"
  at=$(place "$1")
  read -ra numbers <<<"$NUMBERS"
  read -ra sip <<<"$SIP_PORTS"
  read -ra grpc <<<"$GRPC_PORTS"
  read -ra probe <<<"$PROBE_PORTS"
  unset "numbers[$at]" "sip[$at]" "grpc[$at]" "probe[$at]"
  NUMBERS=${numbers[*]} SIP_PORTS=${sip[*]} GRPC_PORTS=${grpc[*]} PROBE_PORTS=${probe[*]}
  ((MANAGERS -= 1))
  keep
  echo "manager-$1 is removed; its data stay in $DIR/manager-$1"
}

restart_dispatcher() {
  end dispatcher
  launch dispatcher
  waiting_for=dispatcher
  until_true dispatcher_serves "the dispatcher did not serve" || exit 1
}

pause_manager() {
  local pid
  pid=$(running "$1")
  kill -STOP "$pid"
}

resume_manager() {
  local pid
  pid=$(running "$1")
  kill -CONT "$pid"
  await_manager "$1"
}

await_manager() { # NUMBER [SECONDS]
  waiting_for=manager-$1
  goal=()
  until_true has_caught_up "manager-$1 did not catch up" "${2-}" || exit 1
}

# --- the settings of the cluster --------------------------------------------------------------------------------------

load() {
  local name value
  for name in "${SETTINGS[@]}"; do printf -v "$name" ''; done
  if [[ -f $DIR/cluster ]]; then
    while IFS='=' read -r name value; do printf -v "$name" '%s' "$value"; done <"$DIR/cluster"
  fi
  [[ -z $MANAGERS || -n $NUMBERS ]] || NUMBERS=$(seq -s ' ' "$MANAGERS")
  [[ -z ${asked[BIN]} ]] || BIN=$(realpath "${asked[BIN]}")
}

require_cluster() {
  [[ -n $MANAGERS ]] || fail "there is no cluster in $DIR: run local.sh start first"
}

# Sets all variables from the environment, the file `cluster`, and the defaults.
choose() { # [N]
  local name
  [[ ${1:-3} =~ ^[1-9]$ ]] || fail "\"$1\" is not a number of managers: write 1 to 9"
  [[ -z $MANAGERS || ${1:-$MANAGERS} == "$MANAGERS" ]] ||
    fail "$DIR has $MANAGERS managers: start it without a number, or choose another DIR"
  : "${MANAGERS:=${1:-3}}"
  : "${NUMBERS:=$(seq -s ' ' "$MANAGERS")}"
  for name in SIP HTTP DOMAIN AUTH INNER TLS SECRETS; do
    [[ -z ${asked[$name]} ]] || printf -v "$name" '%s' "${asked[$name]}"
  done
  : "${SIP:=127.0.0.1:5060}" "${HTTP:=127.0.0.1:8080}" "${DOMAIN:=vedette.test}"
  : "${AUTH:=demo}" "${INNER:=127.0.0.1}" "${TLS:=0}"
  : "${SECRET:=$(random_hex)}" "${TOKEN:=$(random_hex)}"
  [[ -n $SIP_PORTS ]] || choose_ports
  choose_accounts
  choose_certificates
  [[ -n $BIN ]] || build
  [[ -x $BIN ]] || fail "BIN=$BIN is not an executable file"
}

keep() {
  local name
  for name in "${SETTINGS[@]}"; do printf '%s=%s\n' "$name" "${!name}"; done >"$DIR/cluster"
  chmod 600 "$DIR/cluster"
}

# Inner ports must not change: the routes of dialogs have the dispatcher's, and the list of members has those of the managers.
choose_ports() {
  local ports
  ports=$(free_ports $((3 * MANAGERS + 2)))
  read -ra ports <<<"$ports"
  INNER_PORT=${ports[0]} AUTH_PORT=${ports[1]}
  SIP_PORTS=${ports[*]:2:MANAGERS}
  GRPC_PORTS=${ports[*]:2+MANAGERS:MANAGERS}
  PROBE_PORTS=${ports[*]:2+2*MANAGERS:MANAGERS}
}

free_ports() { # COUNT [USED PORTS]
  local ports=() port
  while ((${#ports[@]} < $1)); do
    # Below the ports of outgoing connections, one of which could occupy it at the next start.
    port=$((20000 + (RANDOM << 15 | RANDOM) % 12000))
    [[ " ${ports[*]} ${2-} " == *" $port "* ]] || is_taken "$port" || ports+=("$port")
  done
  echo "${ports[*]}"
}

choose_accounts() {
  local name
  case $AUTH in
    open | directory) ;;
    demo)
      for name in alice bob carol; do
        printf '[[account]]\nuri = "sip:%s@%s"\npassword = "%spw"\n' "$name" "$DOMAIN" "$name"
      done >"$DIR/accounts.toml"
      ;;
    accounts:*) AUTH=accounts:$(realpath -e "${AUTH#accounts:}") || exit 1 ;;
    billing:http*) ;;
    *) fail "AUTH=$AUTH is invalid: write demo, open, directory, accounts:FILE or billing:URL" ;;
  esac
}

# Creates the CA and a certificate for each process, unless they exist.
choose_certificates() {
  local process
  case $TLS in
    0) return ;;
    1 | prefer) command -v openssl >/dev/null || fail "TLS=$TLS needs openssl, which is not installed" ;;
    *) fail "TLS=$TLS is invalid: write 0, prefer or 1" ;;
  esac
  [[ -d $DIR/tls ]] || mkdir -m 700 "$DIR/tls"
  [[ -f $DIR/tls/ca.crt ]] || quietly openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 \
    -subj "/CN=local.sh $(random_hex)" -keyout "$DIR/tls/ca.key" -out "$DIR/tls/ca.crt"
  for process in $(processes); do
    [[ -f $DIR/tls/$process.crt ]] || issue "$process"
  done
}

# Key and certificate are replaced atomically, because running processes reload them.
issue() { # PROCESS
  local at=$DIR/tls/$1
  quietly openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" \
    -keyout "$at.key.new" -out "$at.csr"
  quietly openssl x509 -req -in "$at.csr" -CA "$DIR/tls/ca.crt" -CAkey "$DIR/tls/ca.key" -CAcreateserial -days 365 \
    -extfile <(printf 'subjectAltName=IP:%s\nextendedKeyUsage=serverAuth,clientAuth\n' "$INNER") -out "$at.crt.new"
  mv "$at.key.new" "$at.key"
  mv "$at.crt.new" "$at.crt"
  rm "$at.csr"
}

quietly() { # COMMAND
  local output
  output=$("$@" 2>&1) || fail "$1: $output"
}

build() {
  local root
  root=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../..")
  say "building the release binary (set BIN=FILE to use an existing one)"
  (cd "$root" && cargo build --release --locked) || exit 1
  BIN=${CARGO_TARGET_DIR:-$root/target}/release/vedette
}

# All processes of the cluster in the order of their start.
processes() {
  [[ $AUTH == open || $AUTH == directory ]] || echo auth
  names manager
  echo dispatcher
}

names() { # ROLE
  local n all=()
  for n in $NUMBERS; do all+=("$1-$n"); done
  echo "${all[*]}"
}

# The index of a manager's ports.
place() { # NUMBER
  local n at=0
  for n in $NUMBERS; do
    [[ $n != "$1" ]] || echo $at
    ((at += 1))
  done
}

# Writes the settings of a process; crates/vedette/vedette.toml describes them.
write_toml() { # PROCESS
  local n at=0 sip grpc probe members='' addresses='' auth=http://$INNER:$AUTH_PORT accounts=$DIR/accounts.toml
  [[ $TLS != 1 ]] || auth=https://$INNER:$AUTH_PORT
  read -ra sip <<<"$SIP_PORTS"
  read -ra grpc <<<"$GRPC_PORTS"
  read -ra probe <<<"$PROBE_PORTS"
  [[ $AUTH != open && $AUTH != directory ]] || auth=$AUTH
  [[ $AUTH != accounts:* ]] || accounts=${AUTH#accounts:}
  for n in $NUMBERS; do
    members+="  { name = \"manager-$n\", grpc = \"$INNER:${grpc[at]}\" },"$'\n'
    addresses+="\"$INNER:${grpc[at]}\", "
    ((at += 1))
  done
  n=${1#manager-}
  at=$(place "$n")
  printf 'domains = ["%s"]\n' "$DOMAIN"
  if [[ -n $SECRETS ]]; then
    printf 'secrets = ["%s"]\n\n' "${SECRETS//,/\", \"}"
  else
    printf 'secret = "%s"\n\n' "$SECRET"
  fi
  case $1 in
    auth)
      printf '[auth]\nlisten = "%s:%s"\n' "$INNER" "$AUTH_PORT"
      case $AUTH in
        billing:*) printf 'billing = "%s"\n' "${AUTH#billing:}" ;;
        *) printf 'accounts = "%s"\n' "$accounts" ;;
      esac
      ;;
    manager-*)
      printf '[manager]\nname = "manager-%s"\nsip = "%s:%s"\ngrpc = "%s:%s"\ndata = "%s"\nauth = "%s"\n' \
        "$n" "$INNER" "${sip[at]}" "$INNER" "${grpc[at]}" "$DIR/$1" "$auth"
      printf 'members = [\n%s]\n\n[http]\nlisten = "127.0.0.1:%s"\n' "$members" "${probe[at]}"
      ;;
    dispatcher)
      printf '[dispatcher]\nlisten = ["%s"]\ninner = "%s:%s"\ndirectory = [%s]\n\n' \
        "$SIP" "$INNER" "$INNER_PORT" "$addresses"
      printf '[http]\nlisten = "%s"\nmanagers = [%s]\ntoken = "%s"\n' "$HTTP" "$addresses" "$TOKEN"
      ;;
  esac
  [[ $TLS == 0 ]] || printf '\n[tls]\ncert = "%s.crt"\nkey = "%s.key"\nca = "%s/ca.crt"\n' \
    "$DIR/tls/$1" "$DIR/tls/$1" "$DIR/tls"
  [[ $TLS != prefer ]] || echo 'mode = "prefer"'
}

# --- processes --------------------------------------------------------------------------------------------------------

# Starts a process in its own process group, so that it does not get the Ctrl-C of this terminal.
launch() { # PROCESS
  (
    set -m
    NO_COLOR=1 nohup "$BIN" "${1%-*}" --config "$DIR/$1.toml" </dev/null >>"$DIR/$1.log" 2>&1 &
    echo "$! $(start_time $!)" >"$DIR/$1.pid"
  )
}

# The pid of a process, if it still runs and its pid is not reused by another one.
pid_of() { # PROCESS
  local pid='' at=''
  [[ ! -f $DIR/$1.pid ]] || read -r pid at <"$DIR/$1.pid" || true
  [[ -z $at || $(start_time "$pid") != "$at" ]] || echo "$pid"
}

# The start time of a process in ticks since boot; nothing if there is none or it has ended. The main thread of a killed process is a
# zombie at once, but the ports are free only when the last thread has released the memory.
start_time() { # PID
  local fields
  read -ra fields < <(process_fields "$1") || return 0
  [[ ${fields[0]} == Z && ${fields[17]} == 1 ]] || echo "${fields[19]}"
}

is_paused() { # PID
  local state
  read -r state _ < <(process_fields "$1") && [[ $state == T ]]
}

# The fields of /proc/PID/stat from the third on. The second, the program's name, may contain spaces and brackets.
process_fields() { # PID
  local stat
  stat=$(cat "/proc/$1/stat" 2>/dev/null) && echo "${stat##*) }"
}

running() { # NUMBER
  local pid
  pid=$(pid_of "manager-$1")
  [[ -n $pid ]] || fail "manager-$1 does not run: start it with local.sh restart $1"
  echo "$pid"
}

# Stops processes with SIGTERM, and after GRACE seconds with SIGKILL.
end() { # PROCESS...
  local process pid
  for process; do
    pid=$(pid_of "$process")
    # A paused process handles the signal only after SIGCONT.
    [[ -z $pid ]] || { kill -TERM "$pid" && kill -CONT "$pid"; } 2>/dev/null || true
  done
  for process; do until_gone "$process"; done
}

until_gone() { # PROCESS
  local pid deadline=$((SECONDS + GRACE))
  while pid=$(pid_of "$1") && [[ -n $pid ]]; do
    if ((SECONDS >= deadline)); then
      say "$1 did not end within $GRACE s and is killed"
      kill -KILL "$pid" 2>/dev/null || true
      deadline=$((SECONDS + GRACE))
    fi
    sleep 0.05
  done
  rm -f "$DIR/$1.pid"
}

# Waits until a condition holds. Fails at once if a process has exited.
until_true() { # CONDITION MESSAGE [SECONDS]
  local seconds=${3:-$START_TIME}
  local deadline=$((SECONDS + seconds)) process
  until "$1"; do
    for process in $(processes); do
      if [[ -f $DIR/$process.pid && -z $(pid_of "$process") ]]; then
        report_failure "$process has exited" "$process"
        rm -f "$DIR/$process.pid"
        return 1
      fi
    done
    if ((SECONDS >= deadline)); then
      report_failure "$2 within $seconds s, waiting for $waiting_for" "$waiting_for"
      return 1
    fi
    sleep 0.1
  done
}

report_failure() { # MESSAGE PROCESS
  say "$1; the last lines of $DIR/$2.log:"
  tail -n 3 "$DIR/$2.log" >&2
}

# --- queries ----------------------------------------------------------------------------------------------------------

all_serve() {
  for waiting_for in $(processes); do
    [[ $waiting_for == auth ]] || serves "$waiting_for" || return 1
  done
  [[ -n $(leader) ]]
}

# Whether /readyz of a process answers 200.
serves() { # PROCESS
  local address=$HTTP ports code
  if [[ $1 == manager-* ]]; then
    read -ra ports <<<"$PROBE_PORTS"
    address=127.0.0.1:${ports[$(place "${1#manager-}")]}
  fi
  (
    exec 3<>"/dev/tcp/${address%:*}/${address##*:}"
    printf 'GET /readyz HTTP/1.0\r\n\r\n' >&3
    read -r -t 2 _ code _ <&3
    [[ $code == 200 ]]
  ) 2>/dev/null
}

dispatcher_serves() {
  serves dispatcher
}

is_taken() { # PORT
  (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null
}

# Whether the awaited manager serves and has applied all entries that its leaders had committed at the previous call.
has_caught_up() {
  serves "$waiting_for" || return 1
  local group node role term committed applied seen=0 behind=0
  local -A terms=() next=()
  while read -r group node role _ term _ committed applied _; do
    if [[ $role == leader ]] && ((term > ${terms[$group]:-0})); then
      terms[$group]=$term next[$group]=$committed
    fi
    if [[ $node == "$waiting_for" ]]; then
      seen=1
      ((applied >= ${goal[group]:-applied + 1})) || behind=1
    fi
  done < <(groups)
  goal=()
  for group in "${!next[@]}"; do goal[group]=${next[$group]}; done
  ((seen && !behind))
}

# Prints rows of "group node role leader term last-log committed applied snapshot"; the system group is 0.
groups() {
  local row
  # Rows of large numbers would be continued below.
  COLUMNS=500 ctl status 2>/dev/null | while read -ra row; do
    case ${row[2]-} in leader | follower | candidate | learner | stopped) echo "${row[*]/#system/0}" ;; esac
  done || true
}

# The number of the leader with the latest term; nothing if there is none.
leader() {
  local group node role term newest=-1 found=
  while read -r group node role _ term _; do
    if [[ $group == "$GROUP" && $role == leader ]] && ((term > newest)); then
      newest=$term found=${node#manager-}
    fi
  done < <(groups)
  echo "$found"
}

manager() { # ID
  local id=${1#manager-}
  if [[ $id == leader ]]; then
    id=$(leader)
    [[ -n $id ]] || fail "group $GROUP has no leader at the moment; try again"
  fi
  [[ $id =~ ^[1-9]$ && " $NUMBERS " == *" $id "* ]] ||
    fail "\"$id\" is not a manager: write its number (${NUMBERS// /, }) or name, or leader"
  echo "$id"
}

ctl() {
  VEDETTE_TOKEN=$TOKEN "$BIN" ctl --api "http://$HTTP" "$@"
}

random_hex() {
  od -An -N16 -tx1 /dev/urandom | tr -d ' \n'
}

say() {
  echo "local.sh: $*" >&2
}

fail() {
  say "$*"
  exit 1
}

main "$@"
