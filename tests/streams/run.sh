#!/usr/bin/env bash
# Publish, Consume, reads by key, ids and conditions through HAProxy, under faults and in a cluster with brokers of the previous release. Needs root, haproxy and iproute2.
# usage: run.sh [STEP…]    (default: all except keys and ids; see main.py)
# CAUDAL_BIN: see examples/brokers.sh. CAUDAL_RELEASED: see tests/faults/released.py.
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=examples/brokers.sh
source "$here/../../examples/brokers.sh"

python3 -m venv "$scratch/venv"
python=$scratch/venv/bin/python
"$python" -m pip install --quiet --disable-pip-version-check pytest==9.2.0 grpcio==1.86.1 grpcio-tools==1.86.1 confluent-kafka==2.16.2
packages=$("$python" -c 'import sysconfig; print(sysconfig.get_path("purelib"))')
"$python" -m grpc_tools.protoc -I "$root/proto" --python_out="$packages" --grpc_python_out="$packages" "$root"/proto/caudal/v1/*.proto

"$python" -m pytest --quiet "$here"/test_{id,key,stream}_history.py
"$python" -m tests.streams.main "$CAUDAL_BIN" "$@"
