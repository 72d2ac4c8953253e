#!/usr/bin/env bash
# The transaction APIs of seven client libraries on Apache Kafka, on one Caudal broker and on three: see check.py.
# Needs a JDK, Maven, Go and Node.js. Arguments select clients by name. CAUDAL_BIN: see examples/brokers.sh.
set -Eeuo pipefail
# shellcheck source=tests/kafka/both.sh
source "$(dirname "${BASH_SOURCE[0]}")/../both.sh"
wanted=$*

fetch_kafka
javac -proc:none -d "$scratch/classes" "$here/transactions/Driver.java"
(cd "$here/go" && go build -o "$scratch/go-driver" ./transactions)
python3 -m venv "$scratch/venv"
"$scratch/venv/bin/pip" install --quiet --disable-pip-version-check confluent-kafka==2.16.2 kafka-python==3.0.13 aiokafka==0.15.0
npm install --silent --no-audit --no-fund --prefix "$scratch" kafkajs@2.2.4
export NODE_PATH=$scratch/node_modules KAFKAJS_NO_PARTITIONER_WARNING=1

check() { python3 -m tests.kafka.transactions.check "$scratch" "$wanted" "$@"; }
compare() { check "Apache Kafka=$1" "one broker=$2"; }

with_both 2 compare
start_three broker kafka
check "three brokers=$(IFS=,; echo "${addresses[*]}")"
