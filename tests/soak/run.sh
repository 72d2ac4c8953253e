#!/usr/bin/env bash
# Every feature at once on a secured cluster, under faults: see main.py. Needs root, FUSE, mkfs.xfs, and minio or micromamba to install it.
# usage: run.sh MINUTES [SEED]
# CAUDAL_BIN, CAUDAL_LAKE_BIN and CHECK_HISTORY name binaries; without them, they are built.
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/testbed/env.sh
source "$here/../testbed/env.sh"
[[ $* =~ ^[1-9][0-9]*( [0-9]+)?$ ]] || { echo "usage: $0 MINUTES [SEED]" >&2; exit 2; }
use_binary CAUDAL_BIN release/caudal --release -p caudal
use_binary CHECK_HISTORY debug/check-history --workspace --bin check-history
use_binary CAUDAL_LAKE_BIN debug/caudal-lake --manifest-path lake/Cargo.toml --bin caudal-lake --target-dir "${CARGO_TARGET_DIR:-target}"

environment=$(cd "$root" && realpath -m "${CARGO_TARGET_DIR:-target}")/soak
[ -x "$environment/bin/pip" ] || python3 -m venv "$environment"
"$environment/bin/pip" install --quiet --disable-pip-version-check --requirement "$here/requirements.txt"
PATH=$environment/bin:$PATH
packages=$(python3 -c 'import sysconfig; print(sysconfig.get_path("purelib"))')
python3 -m grpc_tools.protoc -I "$root/proto" --python_out="$packages" --grpc_python_out="$packages" "$root"/proto/caudal/v1/*.proto
exec "$root/tests/buckets/run.sh" minio tests.soak.main "$@"
