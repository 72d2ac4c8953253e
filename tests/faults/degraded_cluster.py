"""Three brokers in network namespaces, and the faults that leave one of them half working: see degraded.py."""

import json
import re
import signal
import socket
import subprocess
import threading
import time
from contextlib import ExitStack, closing, contextmanager

from tests.testbed import PATIENCE, Broken, Cluster, wait_until
from tests.faults import netcuts, network
from tests.faults.image import Image
from tests.faults.isolated import HTTP_PORT, KAFKA_PORT, status

BOTH_WAYS = ("in", "out")



class DegradedCluster(Cluster):
    def __init__(self, brokers, hosts, disks):
        super().__init__(brokers)
        self.hosts = dict(zip(brokers, hosts))
        self.disks = dict(zip(brokers, disks))
        self.victim = self.healthy = None

    def choose_victim(self, is_controller):
        """Otherwise it is the end of a broken link that withdraws, and the controller is the first healthy broker."""
        controller = self.control_leader()
        brokers = sorted(self.brokers, key=lambda broker: (broker is not controller, broker.node))
        self.victim = brokers.pop(0 if is_controller else -1)
        self.healthy = Cluster(brokers)

    def rack(self, broker):
        return f"rack{self.brokers.index(broker)}"

    def make_leader(self, broker, topic, partition):
        transfer = ("cluster", "transfer-leader", f"{topic}:{partition}", "--to", str(broker.node))
        self.wait_until(f"node {broker.node} leads {topic}:{partition}", lambda: self.run(*transfer)[0] == 0, 0.5)

    def make_controller(self, broker):
        """Only a drain moves the controller. Other leaderships move too."""
        if self.control_leader() is broker:
            return
        others = [str(other.node) for other in self.brokers if other is not broker]
        for node in others:
            self.must("cluster", "drain", node)
        self.wait_until(f"node {broker.node} is the controller", lambda: self.control_leader() is broker, 0.3)
        for node in others:
            self.must("cluster", "undrain", node)

    @contextmanager
    def cable(self, rules):
        host = self.hosts[self.victim]
        host.cut(**rules)
        try:
            yield
        finally:
            dropped = host.heal()["dropped"]
        if dropped == 0 and "rate" not in rules:
            raise Broken("REJECTED: the cable dropped nothing")

    def drop(self, peers, directions=BOTH_WAYS, **rules):
        return self.cable(dict.fromkeys(directions, [self.hosts[peer].address for peer in peers]) | rules)

    @contextmanager
    def cut(self, peer, directions=BOTH_WAYS):
        with self.drop([peer], directions):
            yield
            # A connection that survived would delay forwarded requests until TCP's next retransmission.
            listing = [*self.victim.wrap, "ss", "--no-header", "--numeric", "--tcp", "state", "established", "dst", peer.address]
            self.wait_until("the victim closes its connections over the cut link", lambda: not subprocess.check_output(listing), 0.5)

    @contextmanager
    def frozen(self):
        with self.disks[self.victim].frozen():
            yield
            for listener in ("grpc", "kafka"):
                expect_disconnect(self.victim.ready[listener])
            self.wait_until("the frozen broker reports that it is not ready", lambda: status(self.victim, "/readyz") == 503)

    @contextmanager
    def starved(self):
        """The victim runs for a ninth of the time."""
        ended = threading.Event()

        def throttle():
            while not ended.wait(0.1):
                self.victim.process.send_signal(signal.SIGSTOP)
                time.sleep(0.8)
                self.victim.process.send_signal(signal.SIGCONT)

        thread = threading.Thread(target=throttle, daemon=True)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join()

    def wait_for_diagnosis(self, asked, patterns):
        """Waits until the health report of one broker matches all patterns, and blames no healthy broker."""
        healthy = "|".join(str(broker.node) for broker in self.healthy.brokers)
        blame = re.compile(rf"^no-leader|^\S+ node ({healthy}):|the replica on node ({healthy}) ", re.MULTILINE)
        report = ""

        def is_correct():
            nonlocal report
            _, output, report = asked.run("cluster", "health", "--json")
            problems = json.loads(output or "{}").get("problems", [])
            report += "".join("{kind} {subject}: {text}\n".format(**problem) for problem in problems)
            return all(re.search(pattern, report) for pattern in patterns) and not blame.search(report)

        wait_until(f"node {asked.node} reports {patterns}, and blames no healthy broker", is_correct, interval=1, details=lambda: report)


def expect_disconnect(address):
    host, port = address.split(":")
    try:
        with socket.create_connection((host, int(port)), PATIENCE) as connection:
            connection.recv(1)
    except ConnectionError:
        pass
    except TimeoutError:
        raise Broken(f"the frozen broker keeps a connection to {address} open") from None


@contextmanager
def running(binary, directory, has_images=False):
    with ExitStack() as stack:
        hosts = stack.enter_context(network.Network(3)).hosts
        disks = [stack.enter_context(Image(4096)) for _ in hosts if has_images]
        cluster = stack.enter_context(closing(DegradedCluster(list(netcuts.brokers(binary, directory, hosts)), hosts, disks)))
        for broker, host in zip(cluster.brokers, hosts):
            broker.settings.remove("http.listen=127.0.0.1:0")
            broker.settings += [f"kafka.listen={host.address}:{KAFKA_PORT}", f"http.listen={host.address}:{HTTP_PORT}"]
            broker.settings += ["shards=2", "kafka.follower_fetching=true", f"node.rack={cluster.rack(broker)}"]
        for broker, disk in cluster.disks.items():
            broker.data = f"{disk.mount}/data"
        cluster.start()
        cluster.wait_until_well()
        yield cluster
        cluster.stop()
