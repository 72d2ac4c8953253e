# shellcheck shell=bash
# Sourced by the scripts that start brokers. Sets `root`, and lets `python3 -m` find the repository's modules from any directory.
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
export PYTHONPATH=$root PYTHONDONTWRITEBYTECODE=1

# The caller's profile, cluster key and cloud credentials are not for the brokers and commands of a test.
for name in $(python3 -I "$root/tests/testbed/environment.py"); do unset "$name"; done
export TESTBED_IS_CLEAN=1

# use_binary VARIABLE FILE CARGO_ARGUMENT…: exports the absolute path of a binary. Unless VARIABLE already names one, it builds FILE
# of the target directory.
use_binary() {
    local path=${!1:-}
    if [ -z "$path" ]; then
        (cd "$root" && cargo build --locked "${@:3}")
        path=$(cd "$root" && realpath "${CARGO_TARGET_DIR:-target}/$2")
    fi
    command -v "$path" >/dev/null || { echo "$1=$path is not an executable file" >&2; exit 2; }
    export "$1=$(realpath "$(command -v "$path")")"
}

# The broker that the README's first command builds. With `-p`, Cargo would select other features and compile it again.
use_caudal() { use_binary CAUDAL_BIN debug/caudal --bin caudal; }
