"""Several features at once, for faults that replace brokers: records, a consumer group, a compacted topic, a queue and a
transaction. Everything that was acknowledged must be there at the end."""

import contextlib
import os
import tempfile
import urllib.error
import urllib.request
from pathlib import Path
from unittest import mock

from tests.testbed import PATIENCE, Broken, Broker, Remote, free_ports, in_folder
from tests.faults import clients, kafka_clients, keyed
from tests.faults.drivers import Driver
from tests.faults.group import Group, Sheet

PARTITIONS = 3
DRIVER = Path(__file__).resolve().parents[1] / "kafka/transactions/driver.py"


def expect(what, found, expected):
    if found != expected:
        raise Broken(f"{what}: expected {expected}, found {found}")


@contextlib.contextmanager
def running(binary, count, secured=False):
    with tempfile.TemporaryDirectory(prefix="caudal-healing-") as directory, mock.patch.dict(os.environ):
        if secured:
            key = Path(directory, "cluster.key")
            Remote(binary, "127.0.0.1:0").must("security", "init", "--cluster-key", str(key))
            os.environ["CAUDAL_CLUSTER_KEY"] = key.read_text()
        with contextlib.closing(in_folder(binary, directory, count, listeners=["kafka"])) as cluster:
            cluster.start()
            cluster.wait_until_well()
            if secured:
                expect("security", {broker["security"] for broker in cluster.json("security", "status")["brokers"]}, {"required"})
            yield cluster


def add_broker(cluster, *settings):
    """Starts an empty broker on new ports."""
    first, ports = cluster.brokers[0], free_ports(4)
    listeners = [f"{name}.listen=127.0.0.1:{port}" for name, port in zip(("grpc", "peer", "http", "kafka"), ports)]
    data = Path(first.log).with_name(f"joined{ports[0]}")
    cluster.brokers.append(broker := Broker(first.binary, data, f"{data}.log", (), [*listeners, f"cluster.seeds={first.ready['peer']}", *settings]))
    broker.start()
    return broker


def probe(broker):
    """The response to the readiness probe of the Helm chart: its status and text."""
    try:
        response = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{broker.window}/readyz?replicas=in-sync", timeout=PATIENCE)
    except urllib.error.HTTPError as error:
        response = error
    with response:
        return response.status, response.read().decode()


def wait_for_probe(cluster, broker):
    try:
        cluster.wait_until(f"node {broker.node} is ready", lambda: probe(broker)[0] == 200, interval=0.05)
    except Broken as error:
        raise Broken(f"{error}\n{probe(broker)}\n{cluster.run('cluster', 'balancer', 'status')[1].decode()}") from None


def members(cluster):
    return sorted(node["node_id"] for node in cluster.json("cluster", "nodes")["nodes"])


def placements(cluster, *topics):
    """The brokers with a replica of each partition, including the targets of moves."""
    partitions = [partition for topic in topics for partition in cluster.json("cluster", "partitions", topic)["partitions"]]
    return [sorted({replica["node_id"] for replica in partition["replicas"]} | set(partition["moving_to"])) for partition in partitions]


class Load(contextlib.ExitStack):
    def __init__(self, cluster):
        super().__init__()
        self.cluster, self.directory = cluster, Path(cluster.brokers[0].log).parent
        self.history, self.table, self.transaction = clients.History(self.directory / "history"), keyed.Table(), None

    def start(self):
        cluster = self.cluster
        clients.create_topic(cluster, PARTITIONS)
        keyed.create(cluster, "-p", "1", "-r", "3")
        keyed.Producer(cluster, self.table, 1500).finish()
        cluster.must("topic", "create", "tasks", "-p", "1", "-r", "3")
        cluster.must("queue", "create", "jobs", "--topic", "tasks")
        cluster.must("produce", "tasks", stdin=b"done\n")
        self.take_task(b"done\n")
        cluster.must("produce", "tasks", stdin=b"waiting\n")
        self.producer = clients.Producer(cluster, self.history, range(PARTITIONS), per_second=100, timeout="60s")
        self.callback(self.producer.kill)
        self.group = Group(cluster, Sheet(self.directory / "sheet"), 1, PARTITIONS)
        self.callback(self.group.close)
        # Its successor resumes from the committed offsets while the faults happen.
        self.group.sheet.wait_for_a_record_of(self.group.members[0])
        self.group.members.pop().kill()
        self.group.fill()
        cluster.wait_until("the compacted topic is cleaned", lambda: any(keyed.files(broker, "*.clean") for broker in cluster.brokers))

    def take_task(self, task):
        """The group `idle` commits nothing in between, so that no later commit hides a lost one."""
        expect("the queue's next record", self.cluster.must("consume", "--queue", "jobs", "-n", "1"), task)
        expect("the idle group's next record", self.cluster.must("consume", "tasks", "-g", "idle", "-n", "1"), task)

    def open_transaction(self):
        """Aborts one transaction, and leaves another open until `finish`."""
        self.cluster.must("topic", "create", "ledger", "-p", "1", "-r", "3")
        command = [kafka_clients.fetched()["librdkafka"][0], "-B", DRIVER, "librdkafka", self.cluster.addresses("kafka")]
        self.transaction = self.enter_context(contextlib.closing(Driver(command, self.directory / "driver.log")))
        for step in ("init ledger 900000", "begin", "send ledger 0:aborted", "abort", "begin", "send ledger 0:before", "offset copier ledger 7"):
            self.transaction.must(step)

    def finish(self, checker):
        """Checks everything, and stops the brokers."""
        cluster = self.cluster
        clients.wait_for_more_acks(cluster, [self.producer], 20)
        if self.transaction:
            self.transaction.must("send ledger 0:after")
            self.transaction.must("commit")
            expect("the transaction's offset", self.transaction.must("committed copier ledger"), "7")
            expect("the committed records", cluster.must("consume", "ledger", "-o", "start", "-n", "2"), b"0:before\n0:after\n")
        self.take_task(b"waiting\n")
        self.table.check(keyed.read(cluster))
        cluster.wait_until_well()
        clients.finish(cluster, [self.producer], [self.group], self.history)
        code, verdict = self.history.check(checker)
        if code:
            raise Broken(verdict)
        print(f"{self.producer.acked} records acknowledged, none lost", flush=True)
