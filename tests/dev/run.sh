#!/usr/bin/env bash
# Under `caudal dev`: the clients of Kafka, the registry, Pub/Sub and Kinesis, and the manual's examples in Java, Python, Node.js and SQL.
# usage: run.sh [PYTEST_ARGUMENT…]
# CAUDAL_BIN: see examples/brokers.sh.
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=examples/brokers.sh
source "$here/../../examples/brokers.sh"

python3 -m venv "$scratch/venv"
"$scratch/venv/bin/pip" install --quiet --disable-pip-version-check --no-compile pytest==9.2.0 boto3==1.45.8 cloudevents==2.2.0 \
    'confluent-kafka[avro]==2.16.2' kafka-python==3.0.13 google-cloud-pubsub==2.44.1 'grpcio-tools>=1.66,<2' duckdb-cli==1.5.5
npm install --silent --no-audit --no-fund --prefix "$scratch" kafkajs@2.2.4
export NODE_PATH=$scratch/node_modules
mkdir "$scratch/stubs"
"$scratch/venv/bin/python" -m grpc_tools.protoc -I "$root/proto" \
    --python_out="$scratch/stubs" --grpc_python_out="$scratch/stubs" "$root"/proto/caudal/v1/*.proto
PYTHONPATH=$scratch/stubs "$CAUDAL_BIN" dev -- "$scratch/venv/bin/pytest" "$here" -m "not long" "$@"
# The tests of the gRPC guide start their own brokers, and share only the installed packages.
if [ $# -eq 0 ]; then VENV=$scratch/venv "$here/../grpc/run.sh"; fi
