#!/usr/bin/env bash
# A stream job of Apache Flink over the flights of examples/flights, through three brokers that are killed on the way. Needs a JDK
# and Maven. CAUDAL_BIN names a binary; without it, one is built. FLIGHTS_ZIP names a flights.csv.zip that is there already.
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/testbed/env.sh
source "$here/../../tests/testbed/env.sh"
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

use_caudal
# shellcheck source=examples/flights/data.sh
source "$here/../flights/data.sh"

mvn --quiet --batch-mode -f "$here/pom.xml" dependency:copy-dependencies \
    -DincludeScope=runtime "-DoutputDirectory=$scratch/jars"
javac -cp "$scratch/jars/*" -d "$scratch/job" "$here/Departures.java"
mkdir "$scratch/brokers"
python3 -m examples.stream.stream "$CAUDAL_BIN" "$FLIGHTS_ZIP" "$scratch/brokers" \
    java -Xmx700m --add-opens=java.base/java.lang=ALL-UNNAMED --add-opens=java.base/java.util=ALL-UNNAMED \
    -Dorg.slf4j.simpleLogger.defaultLogLevel=warn -cp "$scratch/job:$scratch/jars/*"
