#!/usr/bin/env bash
# Sends Kafka requests to one temporary broker on the loopback interface. The benchmarks' light client needs Linux 5.11.
# usage: train-kafka.sh CAUDAL
set -Eeuo pipefail
caudal=$1
repository=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
scratch=$(mktemp -d)
# A broker writes its profile when it exits.
trap 'jobs -p | xargs -r kill; wait; rm -rf "$scratch"' EXIT
# The builder's own client settings must not apply.
unset "${!CAUDAL_@}"
export XDG_CONFIG_HOME=$scratch

if [ "$(uname -m)" = x86_64 ]; then checksums=-msse4.2; else checksums=-march=armv8-a+crc; fi
cc -O2 "$checksums" -o "$scratch/client" "$repository/benches/compare/light/client.c"

mkfifo "$scratch/ready"
"$caudal" serve --data-dir "$scratch/data" --set log.level=error --set registry.listen= \
    --set={grpc,peer,http,kafka}.listen=127.0.0.1:0 >"$scratch/ready" &
read -r -t 60 ready <"$scratch/ready"
[[ $ready =~ grpc=([^ ]+).*kafka=127.0.0.1:([0-9]+) ]]
export CAUDAL_BROKERS=${BASH_REMATCH[1]}
port=${BASH_REMATCH[2]}

# load TOPIC PARTITIONS ARGUMENT…: the arguments are those of client.c.
load() { "$scratch/client" "$1" seconds=2 "${@:3}" "$port:$(seq -s , 0 $(($2 - 1)))"; }

for durability in synced memory; do
    "$caudal" topic create "$durability" -p 500 -c "durability=$durability"
    load "$durability" 16 producers=16 readers=16 rate=2000
    load "$durability" 16 producers=200
    load "$durability" 16 producers=4 width=16 window=5
    load "$durability" 500 producers=4 width=500 window=2
    "$caudal" topic delete "$durability" --yes
done

"$caudal" topic create backlog -p 1
load backlog 1 producers=2 window=5 records=16 size=1000 fill=100e6 seconds=60
load backlog 1 readers=2 seconds=1

# Jobs that arrive one by one, while a worker waits.
"$caudal" topic create tasks -p 50
"$caudal" queue create jobs --topic tasks
timeout 120 "$caudal" consume --queue jobs -n 2000 >/dev/null &
worker=$!
load tasks 50 producers=4 rate=500 fill=200000 seconds=60
wait "$worker"
