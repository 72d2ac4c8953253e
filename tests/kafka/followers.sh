#!/usr/bin/env bash
# Java, librdkafka, franz-go and sarama read from followers that fail: see followers.py. Needs a JDK, Maven and Go.
# CAUDAL_BIN: see ../../examples/brokers.sh.
set -Eeuo pipefail
# shellcheck source=tests/kafka/both.sh
source "$(dirname "${BASH_SOURCE[0]}")/both.sh"

fetch_kafka
(cd "$here/go" && go build -o "$scratch/go-followers" ./followers)
javac -proc:none -d "$scratch/classes" "$here/Follower.java"
python3 -m venv "$scratch/venv"
"$scratch/venv/bin/pip" install --quiet --disable-pip-version-check confluent-kafka==2.16.2
CLASSPATH=$scratch/classes:$CLASSPATH "$scratch/venv/bin/python" -m tests.kafka.followers "$CAUDAL_BIN" "$scratch/go-followers" "$scratch"
