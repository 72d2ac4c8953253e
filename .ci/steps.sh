# shellcheck shell=bash
# What .ci/run and .ci/long share: the environment, the installation of tools, and running, timing and cleaning up after parts.
set -Eeuo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

export CI=true CARGO_TERM_COLOR=never CARGO_INCREMENTAL=0 DEBIAN_FRONTEND=noninteractive PYTHONDONTWRITEBYTECODE=1
# A test that lets its processes inherit the caller's client settings fails on these.
export CAUDAL_PROFILE=inherited-by-a-test CAUDAL_BROKERS=127.0.0.1:0 CAUDAL_CLUSTER_KEY=inherited-by-a-test
# Without backtraces a failed test's message stands near the end of the output.
export RUST_BACKTRACE=0
# Most of the slow tests wait for elections and timeouts, so twice as many run at once as there are cores.
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-$((2 * $(nproc)))}
export PATH="${CARGO_HOME:-$HOME/.cargo}/bin:$PATH"
# Inherited by every process of this run, so that those left behind can be found.
export CAUDAL_CI_RUN="$$-$RANDOM$RANDOM"
exec </dev/null

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
scratch=$(mktemp -d)
touch "$scratch/times" "$scratch/tests.log"
usage="[--list | PART…]"
names=()
declare -A descriptions
background_jobs=()
allow_unfinished=

die() {
    echo "ci: $*" >&2
    exit 1
}

# --- parts -------------------------------------------------------------------------------------------------------

# part NAME DESCRIPTION: declares a part. Its function is part_NAME, with underscores for hyphens.
part() {
    names+=("$1")
    descriptions[$1]=$2
}

# select_parts [--list | NAME…]: sets `selected` to the named parts, or to all of them.
select_parts() {
    local name
    if [ "${1:-}" = --list ] || [ "${1:-}" = --help ]; then
        echo "usage: $0 $usage"
        for name in "${names[@]}"; do printf '  %-20s %s\n' "$name" "${descriptions[$name]}"; done
        exit
    fi
    for name in "$@"; do
        [ -n "$name" ] && [ -n "${descriptions[$name]:-}" ] || die "there is no part \"$name\"; $0 --list shows them"
    done
    # shellcheck disable=SC2034 # for the script that sources this file
    if [ $# -gt 0 ]; then selected=("$@"); else selected=("${names[@]}"); fi
}

# run_part NAME: runs a part in a subshell and records its elapsed time, its CPU time and its result. It fails if it skips
# anything, except advisories, or if its filters for `cargo test` match no test. A part that prints `!!! UNFINISHED` has
# run out of time without finding a fault, and fails unless `allow_unfinished` is set.
# Do not call it in a condition, where bash ignores `set -e`; `passed` tells the result.
run_part() {
    local name=$1 began=$SECONDS log=$scratch/$1.output result=ok cpu
    echo "=== $name"
    set +e
    (
        # This shell has no other children, so their time excludes the parts that run alongside.
        trap 'times >"$scratch/$name.cpu"' EXIT
        (
            set -e
            "part_${name//-/_}"
        )
    ) 2>&1 | tee "$log"
    [ "${PIPESTATUS[0]}" -eq 0 ] || result=FAILED
    set -e
    if grep -q '!!! SKIPPED' "$log" && [ "$result" = ok ]; then
        if [ "$name" = advisories ]; then result=skipped; else result="FAILED (it skipped a check)"; fi
    fi
    if [ "$result" = ok ] && grep -q '^test result: ok' "$log" && ! grep -q '^test result: ok. [1-9]' "$log"; then
        result="FAILED (it ran no test)"
    fi
    if [ "$result" = ok ] && grep -q '^!!! UNFINISHED' "$log"; then
        if [ -n "$allow_unfinished" ]; then result=unfinished; else result="FAILED (it is unfinished)"; fi
    fi
    cpu=$(awk -F '[ms ]+' '{ sum += 60 * ($1 + $3) + $2 + $4 } END { printf "%.0f", sum }' "$scratch/$name.cpu")
    echo "--- $name: $result, $((SECONDS - began)) s, $cpu s of CPU time"
    printf '%6d s %6d s  %-18s %s\n' $((SECONDS - began)) "$cpu" "$name" "$result" >>"$scratch/times"
}

passed() { ! grep -q FAILED "$scratch/times"; }

# in_turn NAME…: runs parts one after the other, and exits once any part has failed.
in_turn() {
    local name
    for name in "$@"; do
        passed || exit 1
        run_part "$name"
    done
    passed || exit 1
}

# in_background NICENESS NAME…: the same, alongside what follows. `join_background` waits for them and prints their output.
in_background() {
    (
        renice --priority "$1" --pid "$BASHPID" >/dev/null
        in_turn "${@:2}"
    ) >"$scratch/background.${#background_jobs[@]}" 2>&1 &
    background_jobs+=($!)
}

join_background() {
    local at code=0
    for at in "${!background_jobs[@]}"; do
        wait "${background_jobs[at]}" || code=1
        cat "$scratch/background.$at"
    done
    background_jobs=()
    return "$code"
}

# --- the end of a run --------------------------------------------------------------------------------------------

# The processes that this run has started and that still exist.
left_behind() { grep -lszxF "CAUDAL_CI_RUN=$CAUDAL_CI_RUN" /proc/[0-9]*/environ | cut -d/ -f3; }

# Fails if there were any.
kill_left_behind() {
    local code=0 pid name
    for pid in $(left_behind); do
        name=$(tr '\0' ' ' 2>/dev/null <"/proc/$pid/cmdline") || continue
        # The subshells of this loop have exited by now; a process that still has a command line was left behind.
        if [ -z "$name" ] || ! kill -0 "$pid" 2>/dev/null; then continue; fi
        echo "ci: left behind: $pid $name" >&2
        kill -9 "$pid" 2>/dev/null || true
        code=1
    done
    return "$code"
}

summary() {
    [ -s "$scratch/times" ] || return 0
    echo "=== times"
    echo " elapsed      CPU"
    cat "$scratch/times"
    printf '%6d s %6d s  in all\n' "$SECONDS" "$(awk '{ sum += $3 } END { print sum }' "$scratch/times")"
    [ -s "$scratch/tests.log" ] || return 0
    echo "=== tests that took more than 10 s"
    sed -n 's/^test \(.*\) \.\.\. .*<\([0-9.]*\)s>$/\2 \1/p' "$scratch/tests.log" | sort -rn |
        awk '$1 > 10 { printf "%6.0f s  %s\n", $1, $2 }'
    echo "=== test results"
    grep -E '^ +(Running|Doc-tests)|^test result:' "$scratch/tests.log" || true
}

finish() {
    local code=$?
    trap - EXIT
    join_background || code=1
    kill_left_behind || code=1
    summary
    if ! passed; then
        echo "ci: FAILED in: $(awk '/FAILED/ { print $5 }' "$scratch/times" | xargs)" >&2
        code=1
    elif [ "$code" -ne 0 ]; then
        echo "ci: FAILED (exit $code)" >&2
    fi
    rm -rf "$scratch"
    exit "$code"
}

# --- tools -------------------------------------------------------------------------------------------------------

# need COMMAND PACKAGE…: installs the Debian packages if the command is missing.
need() {
    local command=$1
    shift
    if command -v "$command" >/dev/null; then return; fi
    if [ "$(id -u)" -ne 0 ] || ! command -v apt-get >/dev/null; then
        die "$command is missing and cannot be installed here (needs root and apt-get): install $*"
    fi
    if [ ! -e "$scratch/apt-updated" ]; then apt-get -q update && touch "$scratch/apt-updated"; fi
    apt-get -q install -y --no-install-recommends "$@"
}

rust_wanted=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml lake/Cargo.toml | sort -V | tail -n1)
rust_is_enough() {
    local have
    have=$(cargo --version 2>/dev/null | sed -n 's/^cargo \([0-9.]*\).*/\1/p') || true
    [ -n "$have" ] && printf '%s\n' "$rust_wanted" "$have" | sort -CV
}

install_rust() {
    if ! rust_is_enough; then
        if ! command -v rustup >/dev/null; then
            need curl curl ca-certificates
            curl --proto '=https' --tlsv1.2 -sSf https://sh.rustup.rs -o "$scratch/rustup-init" ||
                die "no Rust $rust_wanted or newer here, and https://sh.rustup.rs cannot be reached: install it by hand"
            sh "$scratch/rustup-init" -y --profile minimal --default-toolchain stable --no-modify-path
        else
            rustup toolchain install stable --profile minimal
            rustup default stable
        fi
        hash -r
        rust_is_enough || die "Rust $rust_wanted or newer is needed; this is $(cargo --version 2>&1)"
    fi
    if ! cargo fmt --version >/dev/null 2>&1 || ! cargo clippy --version >/dev/null 2>&1; then
        command -v rustup >/dev/null || die "this Rust has no rustfmt or clippy, and no rustup to add them"
        rustup component add rustfmt clippy
    fi
}

# What a build needs.
part_tools() {
    need cc gcc libc6-dev
    need git git ca-certificates
    need python3 python3
    install_rust
    cargo --version
}

# What the parts of .ci/run need. A part of .ci/long installs the rest itself.
part_packages() {
    python3 -c 'import venv, ensurepip' 2>/dev/null || need python3-venv-module python3-venv
    need mkfs.ext4 e2fsprogs
    need mkfs.xfs xfsprogs
    need mount mount
    need ip iproute2
    need strace strace
    need openssl openssl
    need javac default-jdk-headless
    need mvn maven
    need node nodejs
    need npm npm
    need kcat kcat
    need chromium chromium
}

# --- cargo -------------------------------------------------------------------------------------------------------

# timed COMMAND…: runs a `cargo test`, which then prints the time of each test, and keeps its output for the summary.
timed() {
    local host
    host=$(rustc -vV | sed -n 's/^host: //p' | tr 'a-z-' 'A-Z_')
    (
        export "CARGO_TARGET_${host}_RUNNER=$PWD/.ci/report-time"
        "$@"
    ) 2>&1 | tee -a "$scratch/tests.log"
}

# Builds the test targets that `cargo test` omits, once per run, and lists them for .ci/start_tests.py.
build_named_tests() {
    if [ -e "$scratch/named-tests" ]; then return; fi
    cargo test --locked --workspace --test system --test service --no-run --quiet \
        --message-format json-render-diagnostics >"$scratch/named-tests" ||
        die "the system suite does not compile. If the error is in tests/compat/programs/, users who upgrade caudal-client get it" \
            "too: see docs/internals/releases.md"
}

# The binaries that `cargo test --workspace` builds, for all scripts. Built by package, they would be compiled again.
use_test_binaries() {
    export CAUDAL_BIN=$target/debug/caudal CHECK_HISTORY=$target/debug/check-history
    export WORKER_BIN=$target/debug/examples/worker
}

# lake_cargo SUBCOMMAND ARGUMENT…: cargo for lake/. In the broker's target directory, it reuses the dependencies that both have.
lake_cargo() { cargo "$1" --locked --manifest-path lake/Cargo.toml --target-dir "$target" --workspace "${@:2}"; }

# Builds the binaries of lake/ with the features of its tests, so that no dependency is compiled twice.
use_lake_binaries() {
    lake_cargo build --all-targets --quiet
    export CAUDAL_LAKE_BIN=$target/debug/caudal-lake RECOMMENDER_BIN=$target/debug/examples/recommender
}

trap finish EXIT
