#!/usr/bin/env bash
# Runs `caudal backup` and tiered storage against a real object store on loopback. Needs openssl. CAUDAL_BIN: see tests/testbed/env.sh.
#
#   run.sh minio      needs minio in PATH, or micromamba to install it
#   run.sh azurite    needs azurite-blob in PATH, or npm to install it
#
# Further arguments name a Python module to run instead, and its arguments after the binary.
set -Eeuo pipefail
# shellcheck source=tests/testbed/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/../testbed/env.sh"
target=$(cd "$root" && realpath -m "${CARGO_TARGET_DIR:-target}")
PATH=$PATH:$target/minio/bin:$target/azurite/node_modules/.bin

case ${1:-} in
minio)
    if ! command -v minio >/dev/null; then
        micromamba=${MAMBA_EXE:-micromamba}
        command -v "$micromamba" >/dev/null || { echo "neither minio nor micromamba is installed" >&2; exit 1; }
        "$micromamba" create --quiet --yes --prefix "$target/minio" --override-channels --channel conda-forge minio-server
    fi
    ;;
azurite)
    command -v azurite-blob >/dev/null || npm install --silent --no-audit --no-fund --ignore-scripts --prefix "$target/azurite" azurite@3.37
    ;;
*)
    echo "usage: $0 minio|azurite [MODULE [ARGUMENT…]]" >&2
    exit 2
    ;;
esac
use_caudal
if [ $# -gt 1 ]; then exec python3 -m "$2" "$CAUDAL_BIN" "${@:3}"; fi
python3 -m tests.buckets.backup "$CAUDAL_BIN" "$1"
exec python3 -m tests.tiered.stores "$CAUDAL_BIN" "$1"
