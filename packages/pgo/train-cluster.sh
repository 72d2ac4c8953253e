#!/usr/bin/env bash
# Runs typical workloads on three temporary brokers on the loopback interface.
# usage: train-cluster.sh CAUDAL
set -Eeuo pipefail
caudal=$1
scratch=$(mktemp -d)
brokers=()
# A broker writes its profile when it exits.
trap 'kill "${brokers[@]}" || true; wait; rm -rf "$scratch"' EXIT
# The builder's own client settings must not apply.
unset "${!CAUDAL_@}"
export XDG_CONFIG_HOME=$scratch

network=127.$((RANDOM % 254 + 1)).$((RANDOM % 256))
for host in "$network".{1,2,3}; do
    "$caudal" serve --data-dir "$scratch/$host" --set log.level=error --set "grpc.listen=$host:27171" \
        --set "peer.listen=$host:27172" --set "http.listen=$host:0" --set "kafka.listen=$host:0" --set registry.listen= \
        --set "cluster.seeds=$network.1:27172,$network.2:27172,$network.3:27172" &
    brokers+=($!)
done
export CAUDAL_BROKERS=$network.1:27171
for _ in {1..60}; do
    if "$caudal" cluster health >/dev/null 2>&1; then break; fi
    sleep 1
done

# Few records per batch: the counts of per-record loops would make all other code look cold.
"$caudal" bench group -r 3 --rate 10k/s --duration 8s
for replicas in 1 3; do
    "$caudal" bench produce -r "$replicas" --in-flight 1 --duration 2s
    "$caudal" bench produce -r "$replicas" --in-flight 1 --duration 2s -c durability=memory
    "$caudal" bench produce -r "$replicas" --size 100 --records 100000
    "$caudal" bench produce -r "$replicas" --size 64KiB --records 2000
done
"$caudal" bench produce --records 50000 -z lz4
"$caudal" bench latency --rate 5k/s --duration 2s
"$caudal" bench queue -p 4 --workers 4 --records 100000
"$caudal" bench queue -p 4 --workers 4 --records 20000 --keys 1000
"$caudal" bench queue -p 4 --workers 16 --records 10000 --one-at-a-time
