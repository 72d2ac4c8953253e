#!/usr/bin/env bash
# Sends the same seeded requests to Apache Kafka and to Caudal, and fails on any difference that docs/reference/kafka-protocol.md does not list.
# Needs a JDK and Maven, and about two minutes for each seed. Arguments: see --help. CAUDAL_BIN: see examples/brokers.sh.
set -Eeuo pipefail
# shellcheck source=tests/kafka/both.sh
source "$(dirname "${BASH_SOURCE[0]}")/../both.sh"

fetch_kafka
python3 -m tests.kafka.differential.main "$scratch/jars" "$CAUDAL_BIN" "$@"
