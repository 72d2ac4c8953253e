"""Three brokers of one cluster, side by side."""

import os
import socket
import time

import clients

# The sockets that reserve ports, until the script exits.
_RESERVED = []


def loopback_settings(count):
    """Settings of so many brokers of a cluster, on ports of the loopback interface that are free."""
    free = [f"127.0.0.1:{port}" for port in free_ports(2 * count)]
    grpc, peers = free[:count], free[count:]
    common = ["http.listen=127.0.0.1:0", f"cluster.seeds={','.join(peers)}"]
    return [[f"grpc.listen={g}", f"peer.listen={p}", *common] for g, p in zip(grpc, peers)]


def free_ports(count):
    """Reserves ports with sockets that are bound but do not listen. Linux gives such a port only to a listener that names it and
    sets SO_REUSEADDR, as a broker does."""
    sockets = [socket.socket() for _ in range(count)]
    for one in sockets:
        one.bind(("127.0.0.1", 0))
        one.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    _RESERVED.extend(sockets)
    return [one.getsockname()[1] for one in sockets]


def finish(cluster, producers, readers, history):
    """Ends a run: everything is acknowledged, read once more, and the brokers stop in order."""
    codes = [producer.finish() for producer in producers]
    if any(codes):
        raise clients.Broken(f"producers ended with {codes}: {''.join(p.errors for p in producers)}")
    lines = clients.read_all(cluster)
    for reader in readers:
        reader.finish(history, len(lines))
    history.add(clients.as_scan(lines))
    cluster.stop()


def in_folder(binary, folder, count, more=()):
    """So many brokers of a cluster, with their data and logs in a folder, and `more` settings."""
    brokers = []
    for number, settings in enumerate(loopback_settings(count), 1):
        data = os.path.join(folder, f"broker{number}")
        brokers.append(clients.Broker(binary, data, f"{data}.log", (), [*settings, *more]))
    return Cluster(brokers)


class Cluster(clients.Door):
    """What clients run, they run against all of its brokers."""

    def __init__(self, brokers):
        self.brokers, self.binary = brokers, brokers[0].binary

    @property
    def address(self):
        return ",".join(broker.address for broker in self.brokers)

    def start(self, brokers=None):
        """Starts all, or some, at once: the founders wait for each other."""
        brokers = self.brokers if brokers is None else brokers
        for broker in brokers:
            broker.spawn()
        try:
            for broker in brokers:
                broker.wait_until_ready()
        except clients.Broken as broken:
            # The one that waited is seldom the one to blame.
            raise clients.Broken(f"{broken}\n{self.tail()}") from None

    def stop(self):
        for broker in self.brokers:
            broker.process.terminate()
        for broker in self.brokers:
            broker.wait_for_the_end()

    def close(self):
        for broker in self.brokers:
            broker.close()

    def ended(self):
        return all(broker.ended() for broker in self.brokers)

    def tail(self):
        return "".join(f"broker {broker.node}:\n{broker.tail()}" for broker in self.brokers)

    def create_topic(self, partitions, *options):
        self.must("topic", "create", clients.TOPIC, "-p", str(partitions), "-r", "3", *options)

    def leader(self, partition, asked=None, topic=clients.TOPIC):
        """The broker that leads a partition, as the broker `asked` knows."""
        until = time.monotonic() + clients.PATIENCE
        while time.monotonic() < until:
            partitions = (asked or self).json("cluster", "partitions", topic)["partitions"]
            node = next(one["leader_node"] for one in partitions if one["partition"] == partition)
            for broker in self.brokers:
                if broker.node == node:
                    return broker
            time.sleep(0.1)
        raise clients.Broken(f"partition {partition} has no leader:\n{self.tail()}")

    def control_leader(self):
        """The broker that decides for the cluster."""
        nodes = self.json("cluster", "nodes")["nodes"]
        deciding = [node["node_id"] for node in nodes if node["control_leader"]]
        return next((broker for broker in self.brokers if broker.node in deciding), self.brokers[0])

    def wait_until_well(self):
        """Until nothing is said to be wrong: every partition led, every replica in step."""
        until = time.monotonic() + clients.PATIENCE
        while True:
            code, out, _ = self.run("cluster", "health")
            if code == 0:
                return
            if time.monotonic() > until:
                raise clients.Broken(f"the cluster does not get well:\n{out.decode()}\n{self.tail()}")
            time.sleep(0.2)
