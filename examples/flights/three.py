"""Three brokers: the leader of a partition is killed twice, and one broker loses its disk and is replaced."""

import shutil
import threading
from contextlib import closing

from examples.flights.producer import TOPIC, Producer
from examples.flights.verdict import PARTITIONS, check, compare, read_all
from tests.testbed import in_folder

PER_SECOND = 30_000
WATCHED = 0  # the partition whose leader is killed


def say(what):
    print(f"--- {what}", flush=True)


def kill(broker, producer, lines, what):
    broker.kill()
    acked = len(producer.acked)
    check(f"killed {what}: {acked} records acknowledged, {len(lines) - acked} to go", acked < len(lines))
    return acked


def wait_until_well(cluster):
    say("waiting until `caudal cluster health` finds every replica in step")
    cluster.wait_until_well()


def replace(cluster, broker, producer, gate):
    """A new broker with an empty folder at the address of a dead one, and the dead one's number taken out."""
    dead = broker.node
    shutil.rmtree(broker.data)
    producer.wait_for(gate)
    check(f"the other two went on: {len(producer.acked)} acknowledged", True)
    broker.start()
    check(f"the folder of node {dead} is gone, and an empty broker joined as node {broker.node}", broker.node != dead)
    producer.gates[gate].set()
    say(f"node {broker.node} takes over the replicas of node {dead}, while the flights run")
    cluster.wait_until(
        f"node {dead} is taken out",
        lambda: all(node["node_id"] != dead for node in cluster.json("cluster", "nodes")["nodes"]),
    )


def replicas_stand(cluster, brokers):
    """Whether each partition has a replica in step on each of these brokers."""
    wanted = {broker.node for broker in brokers}
    partitions = cluster.json("cluster", "partitions", TOPIC)["partitions"]
    standing = [{r["node_id"] for r in p["replicas"] if r["voter"] and r["in_step"]} for p in partitions]
    return len(standing) == PARTITIONS and all(nodes == wanted for nodes in standing)


def journey(cluster, lines):
    cluster.start()
    brokers = cluster.brokers
    print(f"three brokers; to look from another terminal: export CAUDAL_BROKERS={cluster.address}", flush=True)
    cluster.must("topic", "create", TOPIC, "-p", str(PARTITIONS), "-r", "3")

    # However fast it goes, an eighth of the lines is on its way or to come at each blow.
    gates = {len(lines) * part // 8: threading.Event() for part in (3, 5, 7)}
    producer = Producer(cluster, lines, gates, PER_SECOND)
    try:
        for part, gate in enumerate(gates, 1):
            producer.wait_for(len(lines) * part // 4)
            if part < 3:
                broker = cluster.leader(TOPIC, WATCHED)
                acked = kill(broker, producer, lines, f"node {broker.node}, which leads partition {WATCHED}")
                producer.wait_for(gate)
                check(f"the other two took over: {gate - acked} acknowledged since", gate > acked)
                producer.gates[gate].set()
                broker.start()
                wait_until_well(cluster)
            else:
                broker = next(one for one in brokers if one is not cluster.leader(TOPIC, WATCHED))
                kill(broker, producer, lines, f"node {broker.node}, for good")
                replace(cluster, broker, producer, gate)
        producer.wait_for_the_end()
    finally:
        producer.close()
    wait_until_well(cluster)
    nodes = sorted(broker.node for broker in brokers)
    check(f"every partition has three replicas in step, on nodes {nodes}", replicas_stand(cluster, brokers))
    compare(lines, producer.acked, read_all(cluster))


def run(binary, lines, folder):
    with closing(in_folder(binary, folder, 3)) as cluster:
        journey(cluster, lines)
        cluster.stop()
        for broker in cluster.brokers:
            broker.must("log", "verify", broker.data)
        check("every checksum on the three disks, after an orderly stop", True)
