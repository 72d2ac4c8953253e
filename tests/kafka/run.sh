#!/usr/bin/env bash
# Kafka's own command line tools and the clients of Go, with the same steps against Apache Kafka and against Caudal: what Kafka
# passes, Caudal passes. Needs a JDK, Maven and Go, and some five minutes. CAUDAL_BIN: see ../../examples/brokers.sh.
set -Eeuo pipefail
# shellcheck source=tests/kafka/both.sh
source "$(dirname "${BASH_SOURCE[0]}")/both.sh"

fetch_kafka
(cd "$here/go" && go build -o "$scratch/go-clients" .)

run() {
    echo "--- clients of Go: Apache Kafka"
    "$scratch/go-clients" "$1"
    echo "--- clients of Go: Caudal"
    "$scratch/go-clients" "$2"
    echo "--- command line tools: Apache Kafka, Caudal"
    python3 -m tests.kafka.tools "$@"
}
with_both 1 run
