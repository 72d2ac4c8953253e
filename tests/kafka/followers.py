"""Four client libraries read every committed record once from a follower that is frozen, killed, moved away and trimmed.

None of them may reset its offset. At the end, it measures how many bytes stay in their rack, and the latency. followers.sh passes the arguments.
"""

import itertools
import re
import signal
import statistics
import sys
import threading
import time
import urllib.request
from contextlib import closing
from pathlib import Path

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from tests.testbed import PATIENCE, Broken, in_folder, lifeline
from tests.engines.checks import check, say, wait_until
from tests.engines.programs import Programs, print_logs

TOPIC = "orders"


def fetched_bytes(broker, topic):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://{broker.window}/metrics", timeout=PATIENCE) as page:
        found = re.search(rf'^caudal_topic_fetched_bytes_total{{topic="{topic}"}} (\S+)', page.read().decode(), re.MULTILINE)
    return float(found[1]) if found else 0


class Transactions(threading.Thread):
    """Commits the numbers from 0 on, five in each transaction, and aborts every third transaction."""

    def __init__(self, servers):
        super().__init__(daemon=True)
        # The frozen broker may be the coordinator, so the producer must soon give up on a request.
        timeouts = {"socket.timeout.ms": 5000, "socket.connection.setup.timeout.ms": 5000, "transaction.timeout.ms": 600_000}
        self.producer = Producer({"bootstrap.servers": servers, "transactional.id": "load", "log_level": 0} | timeouts)
        self.committed, self.stopping = 0, threading.Event()
        self.start()

    def persist(self, call):
        while True:
            try:
                return call(PATIENCE)
            except KafkaException as error:
                if not error.args[0].retriable():
                    raise

    def run(self):
        self.persist(self.producer.init_transactions)
        for commits in itertools.cycle([True, True, False]):
            if self.stopping.wait(0.1):
                return
            self.producer.begin_transaction()
            for number in range(self.committed, self.committed + 5):
                self.producer.produce(TOPIC, str(number) if commits else "aborted", partition=0)
            self.producer.flush(PATIENCE)
            self.persist(self.producer.commit_transaction if commits else self.producer.abort_transaction)
            self.committed += 5 * commits


class Readers:
    """One consumer of each library. After a restart, each continues behind the last record that it has printed."""

    def __init__(self, programs, go, servers, load):
        self.programs, self.servers, self.load, self.running = programs, servers, load, []
        java = ["java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "Follower"]
        self.commands = {"java": java, "librdkafka": [sys.executable, "-m", "tests.kafka.follower"], "franz": [go, "franz"], "sarama": [go, "sarama"]}

    def records(self, name):
        path = self.programs.directory / f"{name}.log"
        return [(int(offset), value) for offset, value in re.findall(r"^record (\d+) (\w+)\n", path.read_text() if path.exists() else "", re.MULTILINE)]

    def position(self, name):
        return max((offset + 1 for offset, _ in self.records(name)), default=0)

    def restart(self, rack):
        self.stop()
        for name, command in self.commands.items():
            self.running.append(self.programs.start(name, *command, self.servers, rack, TOPIC, str(self.position(name))))

    def stop(self):
        while self.running:
            self.running.pop().stop(signal.SIGKILL)

    def catch_up(self, what):
        """Waits until all have records that are not written yet."""
        count = self.load.committed + 50
        wait_until("the producer has committed more", lambda: self.load.committed >= count)
        wait_until(what, lambda: {name: len(self.records(name)) >= count for name in self.commands}, dict.fromkeys(self.commands, True))


def place(cluster, *brokers):
    nodes = [broker.node for broker in brokers]

    def is_placed():
        cluster.run("cluster", "move", f"{TOPIC}:0", "--to", ",".join(map(str, nodes)), "--yes")
        cluster.run("cluster", "transfer-leader", f"{TOPIC}:0", "--to", str(nodes[0]))
        [partition] = cluster.json("cluster", "partitions", TOPIC)["partitions"]
        return [replica["node_id"] for replica in partition["replicas"]] == nodes and not partition["moving_to"] and partition["leader_node"] == nodes[0]

    cluster.wait_until(f"the replicas are on {nodes}", is_placed)
    cluster.wait_until_well()


def faults(cluster, programs, go):
    leader, follower, other, spare = cluster.brokers
    cluster.must("topic", "create", TOPIC, "-p", "1", "-r", "3")
    servers = cluster.addresses("kafka")
    place(cluster, leader, follower, other)
    readers = Readers(programs, go, servers, Transactions(servers))

    def trim():
        cluster.must("topic", "trim", TOPIC, "--before-offset", str(min(map(readers.position, readers.commands))), "--yes")

    def is_leader_unused():
        before = fetched_bytes(leader, TOPIC)
        readers.catch_up("they read new records")
        return fetched_bytes(leader, TOPIC) == before

    def send(number):
        return lambda: follower.process.send_signal(number)

    for what, cause, heal in [
        ("the log is trimmed", trim, None),
        ("the follower is frozen", send(signal.SIGSTOP), send(signal.SIGCONT)),
        ("the follower is killed", follower.kill, follower.start),
        ("the replica has moved away", lambda: place(cluster, leader, spare, other), None),
        ("the leader is killed", leader.kill, leader.start),
    ]:
        place(cluster, leader, follower, other)
        readers.restart("rack1")
        wait_until("none of the clients reads from the leader", is_leader_unused)
        cause()
        readers.catch_up(f"they read on although {what}")
        if heal:
            heal()
    readers.stop()
    readers.load.stopping.set()
    readers.load.join(PATIENCE)
    for name in readers.commands:
        values = [value for _, value in readers.records(name)]
        check(f"{name} has read each of {len(values)} records once", values, [str(number) for number in range(len(values))])


def latency(servers, rack, count):
    """The median time in ms from producing a record to consuming it, one record at a time."""
    settings = {"bootstrap.servers": servers, "log_level": 0}
    producer = Producer(settings | {"linger.ms": 0, "socket.nagle.disable": True})
    consumer = Consumer(settings | {"group.id": "unused", "enable.auto.commit": False, "client.rack": rack, "socket.nagle.disable": True})
    partitions = [TopicPartition("clicks", number) for number in range(6)]
    consumer.assign([TopicPartition("clicks", it.partition, consumer.get_watermark_offsets(it, PATIENCE)[1]) for it in partitions])
    times = []
    for number in range(count):
        start = time.perf_counter()
        producer.produce("clicks", bytes(1000), partition=number % 6)
        if (message := consumer.poll(PATIENCE)) is None or message.error():
            raise Broken(f"no record arrived: {message and message.error()}")
        times.append(time.perf_counter() - start)
    consumer.close()
    return statistics.median(times) * 1000


def measure(cluster):
    cluster.must("cluster", "drain", str(cluster.brokers[3].node))
    cluster.must("topic", "create", "clicks", "-p", "6", "-r", "3")
    cluster.must("cluster", "undrain", str(cluster.brokers[3].node))
    cluster.wait_until_well()
    brokers, servers = cluster.brokers[:3], cluster.addresses("kafka")
    for number in range(3):
        from_leaders = latency(servers, "", 600)
        before = [fetched_bytes(broker, "clicks") for broker in brokers]
        from_rack = latency(servers, f"rack{number}", 600)
        fetched = [fetched_bytes(broker, "clicks") - earlier for broker, earlier in zip(brokers, before)]
        share = fetched[number] / sum(fetched)
        say(f"rack{number}: p50 is {from_rack:.2f} ms, and {from_leaders:.2f} ms from the leaders")
        check(f"{share:.1%} of the bytes stay in the rack", share >= 0.95)


def main():
    binary, go, path = sys.argv[1:]
    directory = Path(path)
    cluster = in_folder(binary, directory, 4, ["kafka.follower_fetching=true"], listeners=["kafka"])
    for number, broker in enumerate(cluster.brokers):
        broker.settings.append(f"node.rack=rack{number}")
    try:
        with closing(cluster), closing(Programs(directory, directory)) as programs:
            cluster.start()
            cluster.must("cluster", "balancer", "pause", "--yes")
            faults(cluster, programs, go)
            measure(cluster)
    except Broken as failure:
        print_logs(directory)
        sys.exit(f"FAILED: {failure}")


if __name__ == "__main__":
    lifeline.main(main)
