#!/usr/bin/env bash
# Compiles caudal and caudal-lake as static binaries, in target/release. Run it in the repository's root.
set -Eeuo pipefail
static=(-- -C target-feature=+crt-static)
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-target}

cargo rustc --locked --release -p caudal --bin caudal "${static[@]}"
cargo rustc --locked --release --manifest-path lake/Cargo.toml -p caudal-lake --bin caudal-lake "${static[@]}"
