# shellcheck shell=bash
# Brokers for the examples of other languages, in a scratch folder that is removed in the end. A run.sh sources this file.
# CAUDAL_BIN names a binary; without it, one is built.
# shellcheck source=tests/testbed/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/../tests/testbed/env.sh"
scratch=$(mktemp -d)
brokers=()

stop() {
    for broker in "${brokers[@]}"; do kill -TERM "$broker" 2>/dev/null || true; done
    for broker in "${brokers[@]}"; do wait "$broker" || true; done
    brokers=()
}

finish() {
    local code=$?
    trap - EXIT
    stop
    if [ "$code" -ne 0 ]; then tail -n 50 "$scratch"/*.log >&2 2>/dev/null || true; fi
    rm -rf "$scratch"
    exit "$code"
}
trap finish EXIT

use_caudal

# start NAME SEEDS PEER [FLAG…]: a broker that listens for peers at PEER.
start() {
    "$CAUDAL_BIN" serve --data-dir "$scratch/$1" --set grpc.listen=127.0.0.1:0 --set http.listen=127.0.0.1:0 \
        --set kafka.listen=127.0.0.1:0 --set registry.listen=127.0.0.1:0 --set "cluster.seeds=$2" --set "peer.listen=$3" "${@:4}" \
        >"$scratch/$1.ready" 2>"$scratch/$1.log" </dev/null &
    brokers+=($!)
}

# address LISTENER NAME PROCESS: prints where a broker's clients connect, as its line says: ready grpc=HOST:PORT … kafka=HOST:PORT
address() {
    local address
    until address=$(sed -n "s/^ready .*$1=\([^ ]*\).*/\1/p" "$scratch/$2.ready") && [ -n "$address" ]; do
        kill -0 "$3" 2>/dev/null || { echo "a broker ended before it was ready" >&2; exit 1; }
        sleep 0.05
    done
    echo "$address"
}

# with_brokers LISTENER COMMAND: runs COMMAND with the address of a broker alone, then with those of a cluster of three.
with_brokers() {
    local addresses
    echo "--- a broker alone"
    start alone "" 127.0.0.1:0
    addresses=("$(address "$1" alone "${brokers[0]}")")
    "$2" "${addresses[@]}"
    stop
    echo "--- three brokers"
    start_three broker "$1"
    "$2" "${addresses[@]}"
    stop
}

# start_three NAME LISTENER: a cluster of three; sets `addresses`.
start_three() {
    local peers seeds n
    # Below the ports that the system hands out by itself: one of those may be taken before its broker starts.
    mapfile -t peers < <(shuf -i 10240-32767 -n 3 | sed 's/^/127.0.0.1:/')
    seeds=$(IFS=,; echo "${peers[*]}")
    for n in 0 1 2; do start "$1$n" "$seeds" "${peers[n]}"; done
    addresses=()
    for n in 0 1 2; do addresses+=("$(address "$2" "$1$n" "${brokers[n]}")"); done
}

# with_secured_brokers COMMAND: runs COMMAND with the gRPC addresses of three brokers that have a key. It runs in the key's folder, and
# CAUDAL_PROFILE names an admin.
with_secured_brokers() {
    local addresses
    echo "--- three brokers with a key"
    cd "$scratch" || exit
    export XDG_CONFIG_HOME=$scratch
    "$CAUDAL_BIN" --quiet security init >/dev/null
    start_three secured grpc
    "$CAUDAL_BIN" --quiet user create alice --admin -b "${addresses[0]}" --save
    CAUDAL_PROFILE=alice "$1" "${addresses[@]}"
    stop
}
