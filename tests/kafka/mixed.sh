#!/usr/bin/env bash
# Kafka groups in a cluster that still has brokers of the previous release: see mixed_groups.py.
# Needs a JDK and Maven. CAUDAL_BIN: see examples/brokers.sh. CAUDAL_RELEASED: see tests/faults/released.py.
set -Eeuo pipefail
# shellcheck source=tests/kafka/both.sh
source "$(dirname "${BASH_SOURCE[0]}")/both.sh"

fetch_kafka
python3 -m tests.kafka.mixed_groups "$scratch/jars" "$CAUDAL_BIN"
