#!/usr/bin/env bash
# The data pipeline of a video service, from events to a report. See docs/guides/pipeline.md.
#
#   run.sh [DIRECTORY]     a new directory for the tables and the report; by default target/pipeline, which is replaced
#
# Needs a JDK, Maven, PostgreSQL, kcat and Python 3.10 or later. CAUDAL_BIN, CAUDAL_LAKE_BIN and RECOMMENDER_BIN name binaries; without
# them, they are built.
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

if [ $# -gt 1 ] || [[ ${1:-} == -* ]]; then echo "usage: $0 [DIRECTORY]" >&2; exit 2; fi
if [ -e "${1:-}" ]; then echo "$1 exists: name a new directory" >&2; exit 2; fi
for program in javac mvn psql kcat python3; do
    command -v "$program" >/dev/null && continue
    echo "$program is missing; on Debian: apt install default-jdk-headless maven postgresql kcat python3-venv" >&2
    exit 1
done

# shellcheck source=lake/tests/setup.sh
source "$here/../../lake/tests/setup.sh"
# shellcheck source=tests/engines/jars.sh
source "$root/tests/engines/jars.sh"

if [ -z "${RECOMMENDER_BIN:-}" ]; then
    build_in_lake --example recommender
    RECOMMENDER_BIN=$lake_target/debug/examples/recommender
fi
echo "Fetching DuckDB, Kafka Connect, Debezium and Flink, unless they are cached"
use_python "$here/requirements.txt"
fetch connect
fetch debezium
fetch flink-sql "$here/pom.xml"

output=${1:-$root/target/pipeline}
if [ $# -eq 0 ]; then rm -rf "$output"; fi
python3 -m examples.pipeline.pipeline "$CAUDAL_BIN" "$CAUDAL_LAKE_BIN" "$RECOMMENDER_BIN" "$kept" "$output"
