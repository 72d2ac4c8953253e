#!/usr/bin/env bash
# Runs sarama 1.38, kafka-go, kafka-python 2.0.2 and the Java client 2.8 against Caudal: see check.py.
# Needs a JDK, Maven and Go. Arguments select clients by name. CAUDAL_BIN: see examples/brokers.sh.
set -Eeuo pipefail
# shellcheck source=tests/kafka/both.sh
source "$(dirname "${BASH_SOURCE[0]}")/../both.sh"
older=$here/older

(cd "$older/go" && go build -o "$scratch/go-client" .)
mvn --quiet --batch-mode -f "$older/pom.xml" dependency:copy-dependencies "-DoutputDirectory=$scratch/java"
javac -proc:none -cp "$scratch/java/*" -d "$scratch/java" "$older/Client.java"
python3 -m venv "$scratch/venv"
# Its copy of the module six does not load in Python 3.12 and later: client.py substitutes the original.
"$scratch/venv/bin/pip" install --quiet --disable-pip-version-check kafka-python==2.0.2 six==1.17.0

"$scratch/venv/bin/python" -m tests.kafka.older.check "$CAUDAL_BIN" "$scratch" "$@"
