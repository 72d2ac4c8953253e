#!/usr/bin/env bash
# Kafka's reassignment tool against four brokers: see reassign.py. Needs a JDK and Maven. CAUDAL_BIN: see examples/brokers.sh.
set -Eeuo pipefail
# shellcheck source=tests/kafka/both.sh
source "$(dirname "${BASH_SOURCE[0]}")/both.sh"

fetch_kafka
python3 -m tests.kafka.reassign "$CAUDAL_BIN"
