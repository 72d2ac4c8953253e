#!/usr/bin/env bash
# Debian's nginx logs requests through lua-resty-kafka, with Produce 0, 1 and 2. Each must be stored once.
# Needs apt-get and curl. CAUDAL_BIN: see examples/brokers.sh.
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=examples/brokers.sh
source "$here/../../../examples/brokers.sh"
requests=1000
cd "$scratch"

# The packages are only unpacked: installing them would start a server on port 80.
download() {
    local wanted=(nginx libnginx-mod-http-lua libnginx-mod-http-ndk lua-resty-core lua-resty-lrucache lua-nginx-kafka) missing
    mapfile -t missing < <(apt-get --simulate --no-install-recommends install "${wanted[@]}" | awk '$1 == "Inst" { print $2 }')
    apt-get -qq download "${wanted[@]}" "${missing[@]}"
}
download 2>/dev/null || { apt-get -qq update && download; }
for package in ./*.deb; do dpkg-deb --extract "$package" .; done
libraries=lib/$(uname -m)-linux-gnu

# check GRPC_ADDRESS…
check() {
    local port version
    export CAUDAL_BROKERS=$1
    port=$(grep -hF "grpc=$1 " ./*.ready | sed 's/.*kafka=[^:]*:\([0-9]*\).*/\1/')
    KAFKA_PORT=$port LD_LIBRARY_PATH=$scratch/$libraries:$scratch/usr/$libraries \
        usr/sbin/nginx -e stderr -p "$scratch/" -c "$here/nginx.conf" 2>nginx.log &
    # It is stopped with the brokers.
    brokers+=($!)
    timeout 60 sh -c 'until [ -S nginx.sock ]; do sleep 0.05; done'
    for version in 0 1 2; do
        "$CAUDAL_BIN" --quiet topic create "v$version" -p 3
        curl -fsS --max-time 60 --noproxy '*' --unix-socket nginx.sock "http://localhost/$version/[1-$requests]"
        timeout 60 "$CAUDAL_BIN" consume "v$version" -n "$requests" >/dev/null
        "$CAUDAL_BIN" consume "v$version" -e | sort -n | diff - <(seq "$requests")
        echo "Produce $version: $requests records"
    done
}

with_brokers grpc check
