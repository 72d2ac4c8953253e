#!/usr/bin/env bash
# Type-checks the `caudal` binary for macOS on Arm, on Linux. Nothing is linked or run. Needs micromamba or rustup.
# usage: macos.sh WORK_DIRECTORY [CARGO_OPTION…]
set -euo pipefail
work=$(realpath -m "$1")
shift
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
triple=aarch64-apple-darwin

if command -v micromamba >/dev/null; then
    [ -x "$work/rust/bin/rustc" ] ||
        micromamba create --quiet --yes --prefix "$work/rust" --channel conda-forge rust=1.94.0 "rust-std-$triple=1.94.0"
    PATH=$work/rust/bin:$PATH
else
    rustup target add "$triple"
fi

# The C code of these libraries needs Apple's SDK. Their Rust bindings are pregenerated, so their build scripts are overridden.
aws_lc=$(cargo metadata --locked --format-version 1 --filter-platform "$triple" | grep -oP '"links":"\Kaws_lc_[0-9_]+(?=")')
cargo check --locked -p caudal --target "$triple" --target-dir "$work/target" \
    --config "target.$triple.rustflags = ['-Dwarnings']" \
    --config "target.$triple.zstd.rustc-cfg = []" \
    --config "target.$triple.$aws_lc.rustc-cfg = ['universal', 'aws_lc_has_native_private_seed']" \
    --config "target.$triple.$aws_lc.include = '.'" \
    --config "target.$triple.$aws_lc.libcrypto = 'crypto'" "$@"
