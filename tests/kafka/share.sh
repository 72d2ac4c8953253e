#!/usr/bin/env bash
# Share groups. Kafka's tools, franz-go and librdkafka run against Apache Kafka and Caudal. Then the clients consume a queue on three
# brokers while its coordinator or its partition's leader is killed. Needs a JDK, Maven and Go. CAUDAL_BIN: see ../../examples/brokers.sh.
set -Eeuo pipefail
# shellcheck source=tests/kafka/both.sh
source "$(dirname "${BASH_SOURCE[0]}")/both.sh"

fetch_kafka
(cd "$here/go" && go build -o "$scratch/go-share" ./share)
python3 -m venv "$scratch/venv"
"$scratch/venv/bin/pip" install --quiet --disable-pip-version-check confluent-kafka==2.16.2
librdkafka() { "$scratch/venv/bin/python" -m tests.kafka.share_consumer "$@"; }

compare() {
    echo "--- Apache Kafka, Caudal"
    python3 -m tests.kafka.share "$@"
    for server in "$@"; do "$scratch/go-share" "$server" franz; librdkafka "$server" rd; done
}
with_both 1 compare

# with_kill ROLE CLIENT…: runs CLIENT with the addresses, a new queue, and the process id of the broker that has ROLE.
with_kill() {
    local name=$1-${2##*/} grpc node n victim
    echo "--- ${2##*/}: the $1 is killed"
    start_three "$name" kafka
    grpc=$(address grpc "${name}0" "${brokers[0]}")
    caudal() { "$CAUDAL_BIN" --quiet --json -b "$grpc" "$@"; }
    caudal topic create jobs -p 1 -r 3 >/dev/null
    caudal queue create jobs --topic jobs >/dev/null
    case $1 in
        coordinator) node=$(caudal queue describe jobs | grep -oP '"coordinator": ?\K\d+') ;;
        leader) node=$(caudal cluster partitions jobs | grep -oP '"leader_node": ?\K\d+') ;;
    esac
    for n in 0 1 2; do
        if [ "$(address node "$name$n" "${brokers[n]}")" = "$node" ]; then victim=${brokers[n]}; fi
    done
    "${@:2}" "$(IFS=,; echo "${addresses[*]}")" jobs "$victim"
    stop
}
for role in coordinator leader; do
    with_kill "$role" java -XX:TieredStopAtLevel=1 "$root/examples/kafka/Shared.java"
    with_kill "$role" "$scratch/go-share"
    with_kill "$role" librdkafka
done
