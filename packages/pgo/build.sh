#!/usr/bin/env bash
# Compiles target/release/caudal with profile-guided optimisation. Run it in the repository's root.
# It needs the llvm-profdata of rustc's LLVM version: `rustup component add llvm-tools`, or set LLVM_PROFDATA.
# usage: build.sh [FLAG…]       the flags are for rustc, when it links the final binary
set -Eeuo pipefail
# The binary must not contain or need an AWS-LC that happens to be installed on this machine.
export AWS_LC_SYS_USE_SYSTEM=0
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
profdata=${LLVM_PROFDATA:-$(rustc --print target-libdir)/../bin/llvm-profdata}
if ! "$profdata" merge --version >/dev/null 2>&1; then
    echo "build.sh: cannot run $profdata: run 'rustup component add llvm-tools', or set LLVM_PROFDATA" >&2
    exit 1
fi

compile() {
    # Cargo does not know that the flag has changed.
    cargo clean --quiet --locked --release --workspace
    PGO_FLAG=$1 RUSTC_WORKSPACE_WRAPPER=$here/rustc.sh cargo rustc --locked --release -p caudal --bin caudal -- "${@:2}"
}

compile "-Cprofile-generate=$target/pgo"
rm -rf "$target/pgo"
for training in "$here"/train-*.sh; do
    "$training" "$target/${CARGO_BUILD_TARGET:-.}/release/caudal"
done
# Without --sparse, every function that the training has not run would be optimised for size.
"$profdata" merge --sparse --output "$target/pgo/caudal.profdata" "$target"/pgo/*.profraw
compile "-Cprofile-use=$target/pgo/caudal.profdata" "$@"
