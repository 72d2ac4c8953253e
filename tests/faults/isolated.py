"""Cuts one broker of three off from the other brokers, but not from its clients, which must move to the majority.

usage: python3 -m tests.faults.isolated CAUDAL CHECK_HISTORY [ROUNDS] [SEED]

Every client knows only the address of that broker at its start. Each partition has its own librdkafka producer, so some
producers have no other connection. A Java producer and one of Caudal's own write too, and the group of kafka_clients.py
reads. During the cut every producer must get acknowledgements, the group must commit them and replace a killed member, and the
isolated broker must report that it is alive but not ready. The time without acknowledgements is measured and decides nothing.
"""

import os
import sys
import tempfile
import time
import urllib.error
import urllib.request

from tests.testbed import PATIENCE, Broken, Cluster, lifeline
from tests.faults import clients, kafka_clients, netcuts, network, seeded
from tests.faults.clients import finish
from tests.faults.group import Sheet
from tests.faults.kafka_clients import PARTITIONS, KafkaProducer

KAFKA_PORT, HTTP_PORT = 9092, 7173
RECORDS_PER_SECOND = 100


def unusable():
    """Why the scenario cannot run here, or nothing."""
    return network.unusable() or kafka_clients.unusable()


def status(broker, path):
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with direct.open(f"http://{broker.window}{path}", timeout=PATIENCE) as response:
            return response.status
    except urllib.error.HTTPError as error:
        return error.code


def wait_for_readiness(broker, expected):
    until = time.monotonic() + PATIENCE
    while status(broker, "/readyz") != expected:
        if time.monotonic() > until:
            raise Broken(f"/readyz of node {broker.node} does not return {expected}:\n{broker.tail()}")
        time.sleep(0.1)


def isolate(cluster, hosts, at, producers, group):
    """One round. Returns the partitions that the isolated broker led."""
    victim, host = cluster.brokers[at], hosts[at]
    majority = Cluster([broker for broker in cluster.brokers if broker is not victim])
    led = [partition for partition in range(PARTITIONS) if cluster.leader(clients.TOPIC, partition) is victim]
    begin = time.monotonic()
    host.cut(**netcuts.rules("peers", host, hosts))
    time.sleep(2)  # acknowledgements that were on their way have arrived by then
    clients.wait_for_more_acks(cluster, producers, 50)
    end = time.monotonic()
    group.cluster = majority
    group.wait_until_well()
    committed = time.monotonic() - begin
    group.take(newer=False).kill()
    group.fill()
    group.wait_until_well()
    group.cluster = cluster
    wait_for_readiness(victim, 503)
    statuses = [status(victim, "/healthz"), *(status(broker, "/readyz") for broker in majority.brokers)]
    if statuses != [200] * 3:
        raise Broken(f"/healthz of the isolated broker and /readyz of the others returned {statuses}")
    if host.heal()["dropped"] == 0:
        raise Broken("REJECTED: the cut dropped nothing")
    wait_for_readiness(victim, 200)
    cluster.wait_until_well()
    silences = " ".join(f"{producer.longest_silence(begin, end):.1f}" for producer in producers)
    print(f"node {victim.node} led {led}; seconds without acknowledgements: {silences}; group caught up after {committed:.1f}")
    return led


def run(cluster, hosts, history, sheet, count, start):
    for broker, host in zip(cluster.brokers, hosts):
        broker.settings.remove("http.listen=127.0.0.1:0")
        broker.settings += [f"kafka.listen={host.address}:{KAFKA_PORT}", f"http.listen={host.address}:{HTTP_PORT}"]
    cluster.start()
    clients.create_topic(cluster, PARTITIONS)
    cluster.wait_until_well()
    first = cluster.brokers.index(cluster.leader(clients.TOPIC, 0))
    bootstrap = f"{hosts[first].address}:{KAFKA_PORT}"

    def kafka_producer(client, partition):
        return KafkaProducer(start[client], bootstrap, cluster, history, [partition], RECORDS_PER_SECOND, "")

    # The JVMs start before the load does: on a small machine they would starve.
    producers, group = [], kafka_clients.Mixed(cluster, sheet, kafka_clients.kinds(start, bootstrap))
    try:
        group.wait_until_well()
        producers.append(kafka_producer("java", 0))
        clients.wait_for_acks(cluster, producers, 50)
        producers.append(clients.Producer(cluster.brokers[first], history, [0], RECORDS_PER_SECOND, "60s"))
        producers += [kafka_producer("librdkafka", partition) for partition in range(PARTITIONS)]
        print(f"producers: Java and Caudal for partition 0, then librdkafka for each of {PARTITIONS} partitions", flush=True)
        clients.wait_for_acks(cluster, producers, 50)
        led = [isolate(cluster, hosts, (first + number) % len(hosts), producers, group) for number in range(count)]
        if not any(led):
            raise Broken("REJECTED: no isolated broker led a partition")
        finish(cluster, producers, [group], history)
    finally:
        group.close()
        for producer in producers:
            producer.kill()
    return sum(producer.acked for producer in producers)


def main():
    why = unusable()
    if why:
        sys.exit(f"isolated: {why}")
    binary, checker, count, seed = seeded.arguments(1)
    start = kafka_clients.fetched()
    with tempfile.TemporaryDirectory(prefix="caudal-isolated-") as directory, network.Network(3) as net:
        history, sheet = clients.History(os.path.join(directory, "history")), Sheet(os.path.join(directory, "sheet"))
        cluster = Cluster(list(netcuts.brokers(binary, directory, net.hosts)))
        try:
            acknowledged = run(cluster, net.hosts, history, sheet, count, start)
        finally:
            cluster.close()
        code, report = history.check(checker)
    print(report)
    if code != 0:
        sys.exit(f"FAILED: records were lost or duplicated, or no member took over from the killed one (seed {seed})")
    print(f"isolated: {count} cuts, {acknowledged} records acknowledged, each stored once")


if __name__ == "__main__":
    lifeline.main(main)
