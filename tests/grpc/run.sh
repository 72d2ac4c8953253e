#!/usr/bin/env bash
# The commands and programs of the guide to gRPC clients.
# usage: run.sh [PYTEST_ARGUMENT…]
# `-m long` selects the tests that need go, protoc, node, npm or grpcurl, and the slower ones of Python. CAUDAL_BIN: see tests/testbed/env.sh.
# VENV names a virtual environment with pytest and grpcio-tools; without it, one is created.
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/testbed/env.sh
source "$here/../testbed/env.sh"
use_caudal
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

export PATH=${VENV:-$scratch/venv}/bin:$PATH
if [ -z "${VENV:-}" ]; then
    python3 -m venv "$scratch/venv"
    "$scratch/venv/bin/pip" install --quiet --disable-pip-version-check --no-compile pytest==9.2.0 'grpcio>=1.66,<2' 'grpcio-tools>=1.66,<2'
    # The shell remembers where it has found python3.
    hash -r
fi
# Without cached bytecode, each program compiles its libraries again.
unset PYTHONDONTWRITEBYTECODE
export PYTHONPYCACHEPREFIX=$scratch/pycache
# These stubs are for the tests. The programs get theirs from the guide's commands.
mkdir "$scratch/stubs"
python3 -m grpc_tools.protoc -I "$root/proto" --python_out="$scratch/stubs" --grpc_python_out="$scratch/stubs" "$root"/proto/caudal/v1/*.proto
pytest "$here" --basetemp "$scratch/pytest" -o "pythonpath=$scratch/stubs $root/examples/python" -m "not long" "$@"
