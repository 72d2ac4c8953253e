# shellcheck shell=bash
# The binaries and the Python environment of the scripts that run caudal-lake. CAUDAL_BIN and CAUDAL_LAKE_BIN name binaries; without
# them, they are built.
# shellcheck source=examples/brokers.sh
source "$(dirname "${BASH_SOURCE[0]}")/../../examples/brokers.sh"

lake_target=$(realpath -m "${CARGO_TARGET_DIR:-$root/lake/target}")
# build_in_lake ARGUMENT…
build_in_lake() { cargo build --locked --manifest-path "$root/lake/Cargo.toml" "$@"; }

if [ -z "${CAUDAL_LAKE_BIN:-}" ]; then
    build_in_lake --bin caudal-lake
    CAUDAL_LAKE_BIN=$lake_target/debug/caudal-lake
fi
CAUDAL_LAKE_BIN=$(realpath "$(command -v "$CAUDAL_LAKE_BIN")")
export CAUDAL_LAKE_BIN

# use_python REQUIREMENTS: puts a virtual environment with these packages first in PATH. It is kept in the target directory.
use_python() {
    local environment=$lake_target/python
    [ -x "$environment/bin/pip" ] || python3 -m venv "$environment"
    "$environment/bin/pip" install --quiet --disable-pip-version-check --no-compile --requirement "$1"
    PATH=$environment/bin:$PATH
}
