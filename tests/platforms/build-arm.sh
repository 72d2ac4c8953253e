#!/usr/bin/env bash
# Cross-compiles caudal and the tests of the log and the file layer as static binaries for 64-bit Arm. Needs aarch64-linux-gnu-gcc
# and Rust's library for the target. CAUDAL_ARM_PROFILE is the Cargo profile (default: release).
# usage: build-arm.sh DIRECTORY
set -Eeuo pipefail
output=$(realpath -m "$1")
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
mkdir -p "$output"
export AWS_LC_SYS_USE_SYSTEM=0 CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc
# shellcheck source=packages/arm.sh
source packages/arm.sh

# build NAME CARGO_ARGUMENT…: copies the executable whose file name begins with NAME.
build() {
    local file
    file=$(cargo "${@:2}" --locked --profile "${CAUDAL_ARM_PROFILE:-release}" \
        --message-format json-render-diagnostics | grep -oP "\"executable\":\"\K[^\"]*/$1[^\"/]*")
    aarch64-linux-gnu-strip -o "$output/$1" "$file"
}

# All select the features of the tests, so that no dependency is compiled twice.
build caudal build --bin caudal
for tests in caudal_broker_fs caudal_broker_log; do
    build "$tests" test --no-run --lib -p caudal-broker-fs -p caudal-broker-log -p caudal-test-features
done
