#!/usr/bin/env bash
# Requests that release 0.2.0 rejected, in clusters that still have brokers of that release: see mixed.py and mixed_groups.py.
# Needs a JDK and Maven. CAUDAL_BIN: see examples/brokers.sh. CAUDAL_RELEASED: see tests/faults/released.py.
set -Eeuo pipefail
# shellcheck source=tests/kafka/both.sh
source "$(dirname "${BASH_SOURCE[0]}")/both.sh"

fetch_kafka
PYTHONPATH=$here/../faults:$here/differential python3 "$here/mixed.py" "$scratch/jars" "$CAUDAL_BIN"
PYTHONPATH=$here/../faults:$here/differential python3 "$here/mixed_groups.py" "$scratch/jars" "$CAUDAL_BIN"
