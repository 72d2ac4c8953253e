#!/usr/bin/env bash
# Runs the example programs against a broker alone, a cluster of three, and one with a key. PIP_ARGS goes to pip;
# see ../brokers.sh.
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=examples/brokers.sh
source "$here/../brokers.sh"

python3 -m venv "$scratch/venv"
# shellcheck disable=SC2086 # several arguments
"$scratch/venv/bin/pip" install --quiet --disable-pip-version-check ${PIP_ARGS:-} 'grpcio>=1.66,<2' 'grpcio-tools>=1.66,<2'
packages=$("$scratch/venv/bin/python" -c 'import sysconfig; print(sysconfig.get_path("purelib"))')
"$scratch/venv/bin/python" -m grpc_tools.protoc -I "$root/proto" \
    --python_out="$packages" --grpc_python_out="$packages" "$root"/proto/caudal/v1/*.proto

run() {
    # As on many desks: a proxy for the web, which leads to no broker. Nobody listens on port 9.
    export http_proxy=http://127.0.0.1:9
    "$scratch/venv/bin/python" "$here/produce_fetch.py" "$@"
    "$scratch/venv/bin/python" "$here/group_member.py" "$CAUDAL_BIN" "$@"
    "$scratch/venv/bin/python" "$here/queue_worker.py" "$@"
}
with_brokers grpc run

secured() {
    run "$@"
    "$scratch/venv/bin/python" "$here/logins.py" "$CAUDAL_BIN"
}
with_secured_brokers secured
