# shellcheck shell=bash
# Sourced before a static build for 64-bit Arm.
# Debian's static glibc reaches only the first 32 KiB of the global offset table. Position-independent crates can overflow that, and
# the link then fails with "too many GOT entries". Rust's static executables for Arm have a fixed address anyway.
export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_RUSTFLAGS="-C target-feature=+crt-static -C relocation-model=static"
# With an explicit target, the flags do not apply to procedural macros, which are shared libraries.
export CARGO_BUILD_TARGET=aarch64-unknown-linux-gnu
