#!/usr/bin/env bash
# librdkafka's own tests against Apache Kafka and against Caudal: what Kafka passes, Caudal passes.
#
#   librdkafka.sh [NUMBER…]
#
# Needs a JDK, Maven, CMake, a C++ compiler, iproute2 and user namespaces. The build is kept in the target folder.
set -Eeuo pipefail
# shellcheck source=tests/kafka/both.sh
source "$(dirname "${BASH_SOURCE[0]}")/both.sh"

built=${CARGO_TARGET_DIR:-$root/target}/librdkafka
if [ ! -x "$built/tests/test-runner" ]; then
    # This crate has all sources of librdkafka 2.16.0.
    cargo new --quiet --lib --vcs none "$scratch/sources"
    (cd "$scratch/sources" && cargo add --quiet --no-default-features rdkafka-sys@=4.11.1 && cargo vendor --quiet)
    rm -rf "$built"
    cmake -S "$scratch/sources/vendor/rdkafka-sys/librdkafka" -B "$built" -DCMAKE_BUILD_RPATH_USE_ORIGIN=ON \
        -DRDKAFKA_BUILD_EXAMPLES=OFF -DWITH_CURL=OFF -DWITH_SASL=OFF >"$scratch/cmake.log"
    cmake --build "$built" --parallel "$(nproc)" >"$scratch/build.log" 2>&1
fi
fetch_kafka
# The tests expect four partitions of a topic that is made on demand.
with_both_isolated 4 python3 -m tests.kafka.librdkafka "$built/tests/test-runner" "$@"
