#!/usr/bin/env bash
# Three copies of client/examples/worker.rs share twelve partitions; one is killed, one is stopped, and no order is lost.
# CAUDAL_BIN and WORKER_BIN name binaries; without them, they are built.
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/testbed/env.sh
source "$here/../../tests/testbed/env.sh"
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

use_caudal
use_binary WORKER_BIN debug/examples/worker --example worker
python3 -m examples.workers.workers "$CAUDAL_BIN" "$WORKER_BIN" "$scratch"
