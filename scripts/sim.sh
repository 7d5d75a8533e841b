#!/bin/sh
# Runs many seeds of the simulation. For each slice it prints the seeds per second and every seed that violated an invariant. Fails at
# the end if there was one.
set -eu
case ${1:-0}${2:-0} in
    *[!0-9]*) echo "Usage: sim.sh [SEEDS] [FIRST_SEED]   (100000 seeds from seed 0)" >&2; exit 2 ;;
esac
cd "$(dirname "$0")/.."
seeds=${1:-100000} from=${2:-0} slice=5000 failed=0
cargo test -q --profile sim -p vedette-sim --test sim --no-run
end=$((from + seeds))
while [ "$from" -lt "$end" ]; do
    count=$((end - from < slice ? end - from : slice))
    out=$(SIM_FROM=$from SIM_SEEDS=$count cargo test -q --profile sim -p vedette-sim --test sim every_seed -- --nocapture 2>&1) || failed=1
    echo "$out" | grep -E '^seed |^  Shape|^  HalfAlive|seeds, |no seed covered|panicked' || echo "$out"
    from=$((from + count))
done
exit "$failed"
