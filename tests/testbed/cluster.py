"""The brokers of one cluster, on free ports of the loopback interface."""

import os
import socket
from collections.abc import Sequence
from pathlib import Path

from tests.testbed.broker import Broker, Door
from tests.testbed.waiting import Broken, wait_until

# The sockets that reserve ports, until the script exits.
_RESERVED: list[socket.socket] = []


def loopback_settings(count: int) -> list[list[str]]:
    """Settings of so many brokers of a cluster, on ports of the loopback interface that are free."""
    free = [f"127.0.0.1:{port}" for port in free_ports(2 * count)]
    grpc, peers = free[:count], free[count:]
    common = ["http.listen=127.0.0.1:0", f"cluster.seeds={','.join(peers)}"]
    return [[f"grpc.listen={g}", f"peer.listen={p}", *common] for g, p in zip(grpc, peers)]


def free_ports(count: int) -> list[int]:
    """Reserves ports with sockets that are bound but do not listen. Linux gives such a port only to a listener that names it and
    sets SO_REUSEADDR, as a broker does."""
    sockets = [socket.socket() for _ in range(count)]
    for one in sockets:
        one.bind(("127.0.0.1", 0))
        one.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    _RESERVED.extend(sockets)
    return [one.getsockname()[1] for one in sockets]


def in_folder(binary: str, folder: str | Path, count: int, more: Sequence[str] = (), listeners: Sequence[str] = ()) -> "Cluster":
    """So many brokers of a cluster, with their data and logs in a folder, and `more` settings. `listeners` names those to enable
    in addition, such as `kafka`. Clients find a restarted broker on the same ports."""
    brokers = []
    for number, settings in enumerate(loopback_settings(count), 1):
        data = os.path.join(folder, f"broker{number}")
        settings += [f"{name}.listen=127.0.0.1:{port}" for name, port in zip(listeners, free_ports(len(listeners)))]
        brokers.append(Broker(binary, data, f"{data}.log", (), [*settings, *more]))
    return Cluster(brokers)


class Cluster(Door):
    """What clients run, they run against all of its brokers."""

    def __init__(self, brokers: list[Broker]) -> None:
        self.brokers, self.binary = brokers, brokers[0].binary

    @property
    def address(self) -> str:
        return ",".join(broker.address for broker in self.brokers)

    def addresses(self, listener: str) -> str:
        """Where the started brokers accept the clients of a listener, separated by commas."""
        return ",".join(broker.ready[listener] for broker in self.brokers)

    def start(self, brokers: Sequence[Broker] | None = None) -> None:
        """Starts all, or some, at once: the founders wait for each other."""
        brokers = self.brokers if brokers is None else brokers
        for broker in brokers:
            broker.spawn()
        try:
            for broker in brokers:
                broker.wait_until_ready()
        except Broken as broken:
            # The one that waited is seldom the one to blame.
            raise Broken(f"{broken}\n{self.tail()}") from None

    def stop(self) -> None:
        for broker in self.brokers:
            broker.process.terminate()
        for broker in self.brokers:
            broker.wait_for_the_end()

    def close(self) -> None:
        for broker in self.brokers:
            broker.close()

    def ended(self) -> bool:
        return all(broker.ended() for broker in self.brokers)

    def tail(self) -> str:
        return "".join(f"broker {broker.node}:\n{broker.tail()}" for broker in self.brokers)

    def leader(self, topic: str, partition: int, asked: Door | None = None) -> Broker:
        """The broker that leads a partition, as the broker `asked` knows."""

        def find() -> Broker | None:
            partitions = (asked or self).json("cluster", "partitions", topic)["partitions"]
            node = next(one["leader_node"] for one in partitions if one["partition"] == partition)
            return next((broker for broker in self.brokers if node and broker.node == node), None)

        return self.wait_until(f"{topic}[{partition}] has a leader", find)

    def control_leader(self) -> Broker:
        """The broker that decides for the cluster."""
        nodes = self.json("cluster", "nodes")["nodes"]
        deciding = [node["node_id"] for node in nodes if node["control_leader"]]
        return next((broker for broker in self.brokers if broker.node in deciding), self.brokers[0])

    def wait_until_well(self) -> None:
        """Until nothing is said to be wrong: every partition led, every replica in step."""
        health = b""

        def is_healthy() -> bool:
            nonlocal health
            code, health, _ = self.run("cluster", "health")
            return code == 0

        wait_until("the cluster is healthy", is_healthy, seconds=self.patience, interval=0.2, details=lambda: f"{health.decode()}\n{self.tail()}")
