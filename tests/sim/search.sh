#!/usr/bin/env bash
# Searches for bugs with new seeds of the simulator, or replays one seed. See docs/internals/testing.md.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

usage() {
    cat >&2 <<'END'
usage: search.sh [--seconds N] [--count N] [--first SEED] [--jobs N] [--only WORD,…]
       search.sh --replay SEED [--trace]

  --seconds, --count  stop after this time, or this many seeds (default: 600 seconds)
  --first             the first seed (default: a random one)
  --jobs              the number of worker processes (default: one for each core)
  --only              only seeds with this workload, cluster size or fault; -WORD excludes: tiering,3,-FullDisk
  --trace             print the faults, the states of the replicas and the brokers' logs
END
    exit 2
}

export CAUDAL_SIM_FIRST=$(((RANDOM * 32768 + RANDOM) * 1000000))
while [ $# -gt 0 ]; do
    if [ "$1" = --trace ]; then
        export CAUDAL_SIM_TRACE=1
        shift
        continue
    fi
    [ $# -ge 2 ] || usage
    case $1 in
        --seconds) export CAUDAL_SIM_SECONDS=$2 ;;
        --count) export CAUDAL_SIM_COUNT=$2 ;;
        --first) export CAUDAL_SIM_FIRST=$2 ;;
        --jobs) export CAUDAL_SIM_JOBS=$2 ;;
        --only) export CAUDAL_SIM_ONLY=$2 ;;
        --replay) export CAUDAL_SIM_REPLAY=$2 ;;
        *) usage ;;
    esac
    shift 2
done
[ -n "${CAUDAL_SIM_COUNT:-}" ] || export CAUDAL_SIM_SECONDS=${CAUDAL_SIM_SECONDS:-600}

exec cargo test --locked --profile search -p caudal-sim --test system -- --exact search::every_seed_passes --nocapture
