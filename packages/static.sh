#!/usr/bin/env bash
# Compiles caudal and caudal-lake as static binaries, in target/release. Run it in the repository's root.
# With PGO=1, caudal is compiled by pgo/build.sh.
set -Eeuo pipefail
# The binary must not contain or need an AWS-LC that happens to be installed on this machine.
export AWS_LC_SYS_USE_SYSTEM=0
static=(-C target-feature=+crt-static)
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-target}
# shellcheck source=packages/arm.sh
if [ "$(uname -m)" = aarch64 ]; then source packages/arm.sh; fi

if [ "${PGO:-}" = 1 ]; then
    packages/pgo/build.sh "${static[@]}"
else
    cargo rustc --locked --release -p caudal --bin caudal -- "${static[@]}"
fi
cargo rustc --locked --release --manifest-path lake/Cargo.toml -p caudal-lake --bin caudal-lake -- "${static[@]}"
if [ -n "${CARGO_BUILD_TARGET:-}" ]; then
    install -D -t "$CARGO_TARGET_DIR/release" "$CARGO_TARGET_DIR/$CARGO_BUILD_TARGET"/release/{caudal,caudal-lake}
fi
