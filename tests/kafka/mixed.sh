#!/usr/bin/env bash
# Requests that release 0.2.0 rejected, in clusters that still have brokers of it or of a later release: see mixed.py and mixed_groups.py.
# Needs a JDK and Maven. CAUDAL_BIN: see examples/brokers.sh. CAUDAL_FROM and CAUDAL_RELEASED: see tests/faults/released.py.
set -Eeuo pipefail
# shellcheck source=tests/kafka/both.sh
source "$(dirname "${BASH_SOURCE[0]}")/both.sh"

fetch_kafka
python3 -m tests.kafka.mixed "$scratch/jars" "$CAUDAL_BIN"
python3 -m tests.kafka.mixed_groups "$scratch/jars" "$CAUDAL_BIN"
