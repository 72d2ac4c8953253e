#!/usr/bin/env bash
# The gRPC guide's programs, the CLI and the SDK behind HAProxy, nginx and Traefik. Needs root, iproute2, openssl, haproxy, go, protoc, node
# and npm, and also nginx 1.25.1 and Traefik 3.1 or later in PATH, or micromamba to install these two.
# usage: run.sh [PYTEST_ARGUMENT…]
# CAUDAL_ROUNDS (1) says how often each broker is killed. CAUDAL_BIN and WORKER_BIN name binaries; without them, they are built.
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/testbed/env.sh
source "$here/../testbed/env.sh"
use_caudal
use_binary WORKER_BIN debug/examples/worker --example worker
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

if ! command -v nginx >/dev/null || ! command -v traefik >/dev/null; then
    micromamba create --quiet --yes --prefix "$scratch/proxies" --channel conda-forge nginx=1.31.1 traefik=3.7.1
    mkdir "$scratch/bin"
    ln -s "$scratch/proxies/sbin/nginx" "$scratch/proxies/bin/traefik" "$scratch/bin"
    PATH=$scratch/bin:$PATH
fi
python3 -m venv "$scratch/venv"
PATH=$scratch/venv/bin:$PATH
"$scratch/venv/bin/pip" install --quiet --disable-pip-version-check pytest==9.2.0 grpcio==1.86.1 grpcio-tools==1.86.1

pytest "$here" --basetemp "$scratch/pytest" "$@"
