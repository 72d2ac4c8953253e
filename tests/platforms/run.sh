#!/usr/bin/env bash
# Runs static binaries on other platforms. Needs root on x86-64; the parts `platforms` and `arm` of .ci/long install the tools.
# usage: run.sh SUITE [PYTEST_ARGUMENT…]
#   x86    an older glibc, gVisor and IP families; CAUDAL_BIN and CAUDAL_LAKE_BIN must name static binaries
#   arm    QEMU; ARM_BINARIES must name the output of build-arm.sh, and CAUDAL_BIN any binary for this machine
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/testbed/env.sh
source "$here/../testbed/env.sh"
CAUDAL_BIN=$(realpath -e "${CAUDAL_BIN:?}")
downloads=$(realpath -m "${CARGO_TARGET_DIR:-$root/target}/platforms")

case ${1:-} in
x86)
    CAUDAL_LAKE_BIN=$(realpath -e "${CAUDAL_LAKE_BIN:?}")
    export DEBIAN_FILES=$downloads/debian-11
    "$here/unpack.sh" "$DEBIAN_FILES" bullseye amd64 libc6 libc-bin libnss-myhostname libnss-systemd libcap2 libcrypt1 libgcc-s1
    files=("$here"/test_{old_glibc,gvisor,ip_families}.py)
    ;;
arm)
    ARM_BINARIES=$(realpath -e "${ARM_BINARIES:?}")
    export DEBIAN_FILES=$downloads/arm-16k
    "$here/unpack.sh" "$DEBIAN_FILES" trixie arm64 linux-image-arm64-16k busybox-static
    files=("$here/test_arm.py")
    ;;
*)
    echo "usage: run.sh x86|arm [PYTEST_ARGUMENT…]" >&2
    exit 2
    ;;
esac
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
python3 -m venv "$scratch/venv"
"$scratch/venv/bin/pip" install --quiet --disable-pip-version-check pytest==9.2.0

# All mounts and processes end with these namespaces.
unshare --mount --net --pid --fork --kill-child --mount-proc \
    "$scratch/venv/bin/pytest" --basetemp "$scratch/pytest" "${files[@]}" "${@:2}"
