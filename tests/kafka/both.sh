# shellcheck shell=bash
# Apache Kafka and Caudal side by side. The scripts of this folder source this file. CAUDAL_BIN: see ../../examples/brokers.sh.
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=examples/brokers.sh
source "$here/../../examples/brokers.sh"

fetch_kafka() {
    mvn --quiet --batch-mode -f "$here/pom.xml" dependency:copy-dependencies \
        -DincludeScope=runtime "-DoutputDirectory=$scratch/jars"
    export CLASSPATH="$scratch/jars/*"
}

# with_both PARTITIONS COMMAND…: runs COMMAND with the addresses of Kafka and of Caudal. New topics have PARTITIONS by default.
with_both() {
    local ports kafka caudal
    # Below the ports that the system hands out by itself: one of those may be taken before Kafka starts.
    mapfile -t ports < <(shuf -i 10240-32767 -n 2)
    kafka=127.0.0.1:${ports[0]}
    cat >"$scratch/server.properties" <<END
process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://$kafka,CONTROLLER://127.0.0.1:${ports[1]}
advertised.listeners=PLAINTEXT://$kafka,CONTROLLER://127.0.0.1:${ports[1]}
controller.listener.names=CONTROLLER
controller.quorum.bootstrap.servers=127.0.0.1:${ports[1]}
log.dirs=$scratch/kafka
num.partitions=$1
offsets.topic.num.partitions=1
offsets.topic.replication.factor=1
transaction.state.log.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
share.coordinator.state.topic.num.partitions=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
END
    java kafka.tools.StorageTool format --standalone -t "$(java kafka.tools.StorageTool random-uuid)" \
        -c "$scratch/server.properties" >"$scratch/format.log" 2>&1
    java -Xmx700m kafka.Kafka "$scratch/server.properties" >"$scratch/kafka.log" 2>&1 </dev/null &
    brokers+=($!)
    start alone "" 127.0.0.1:0 --set "kafka.partitions=$1"
    caudal=$(address kafka alone "${brokers[1]}")
    until (exec 3<>"/dev/tcp/${kafka/://}") 2>/dev/null; do
        kill -0 "${brokers[0]}" 2>/dev/null || { echo "Apache Kafka ended before it was ready" >&2; exit 1; }
        sleep 0.2
    done
    "${@:2}" "$kafka" "$caudal"
    stop
}

# The same in a network namespace with nothing but a loopback interface, for programs that choose ports and hosts by themselves.
with_both_isolated() {
    # shellcheck disable=SC2016 # the inner shell expands them
    unshare --map-root-user --net bash -Eeuo pipefail -c 'ip link set lo up; source "$0"; with_both "$@"' "$here/both.sh" "$@"
}
