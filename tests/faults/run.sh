#!/usr/bin/env bash
# Faults on real disks and networks, one after the other. Needs root and Linux; each fault cleans up after itself.
# usage: run.sh [ROUNDS] [FAULT…]
# Without ROUNDS each kind of each fault happens once. Without names it runs all faults except `upgrade`.
# CAUDAL_BIN and CHECK_HISTORY name binaries; without them, they are built.
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/testbed/env.sh
source "$here/../testbed/env.sh"
use_binary CAUDAL_BIN release/caudal --release -p caudal
use_binary CHECK_HISTORY debug/check-history --workspace --bin check-history

rounds=
if [[ ${1:-} =~ ^[0-9]+$ ]]; then
    rounds=$1
    shift
fi
wanted=("$@")

# fault NAME NEEDS [ROUNDS]: NEEDS is the module that knows whether it can be done here.
fault() {
    local name=$1 needs=$2 began=$SECONDS why
    shift 2
    if [ ${#wanted[@]} -gt 0 ] && [[ " ${wanted[*]} " != *" $name "* ]]; then return; fi
    why=$(python3 -c "from tests.faults import $needs; print($needs.unusable() or '')")
    if [ -n "$why" ]; then
        echo "!!! SKIPPED: $name: $why"
        return
    fi
    echo "=== $name"
    python3 -m "tests.faults.$name" "$CAUDAL_BIN" "$CHECK_HISTORY" "$@"
    echo "--- $name: $((SECONDS - began)) s"
}

for name in "${wanted[@]}"; do
    grep -qE "(^|then )fault $name " "${BASH_SOURCE[0]}" || { echo "there is no fault \"$name\": see $here/README.md" >&2; exit 2; }
done

# The defaults are the numbers of kinds of each fault.
fault powercut image "${rounds:-3}"
fault compaction_powercut image "${rounds:-4}"
fault fsyncgate image
fault disk_full image
fault netcuts network "${rounds:-8}"
fault cluster_powercut image "${rounds:-5}"
fault cluster_disks image
fault full_repair image
fault damage damage $((${rounds:-1} * 8))
fault moves moves "${rounds:-1}"
fault members members "${rounds:-3}"
fault clocks clocks "${rounds:-1}"
fault lookups lookups
fault tls tls
fault kafka_clients kafka_clients "${rounds:-1}"
fault leader_epochs kafka_clients
fault wipes kafka_clients "${rounds:-1}"
fault isolated isolated "${rounds:-1}"
fault degraded degraded
# It builds the broker of the previous release.
if [ ${#wanted[@]} -gt 0 ]; then fault upgrade upgrade "${rounds:-1}"; fi
