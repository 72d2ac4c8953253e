"""Three brokers that know each other by name, with name lookups that are slow, fail, or return an outdated address.

usage: python3 -m tests.faults.lookups CAUDAL CHECK_HISTORY [CASE...]

Each process has its own name server (`name_server.c`, preloaded), so CAUDAL must be linked dynamically. Needs no root.
"""

import http.client
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.testbed import Broken, Broker, Cluster, lifeline
from tests.testbed.cluster import free_ports

NAMES = ["one.test", "two.test", "three.test"]
SLOW_MS = 2000
RECORDS = 30


def unusable() -> str | None:
    """Why the script cannot run here."""
    return None if shutil.which("cc") else "needs cc"


class NameServer:
    """The names that one process sees."""

    def __init__(self, directory: Path, library: Path) -> None:
        directory.mkdir()
        self.directory = directory
        self.wrap = ["env", f"LD_PRELOAD={library}", f"NAME_SERVER={directory}"]
        self.serve()

    def serve(self, delay_ms: int = 0) -> None:
        for name in NAMES:
            (self.directory / name).write_text(f"{delay_ms} 127.0.0.1")

    def misdirect(self, name: str) -> None:
        (self.directory / name).write_text("0 127.0.0.2")

    def fail(self) -> None:
        for name in NAMES:
            (self.directory / name).unlink()


class NamedCluster(Cluster):
    def __init__(self, binary: str, directory: Path) -> None:
        library = directory / "name_server.so"
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("name_server.c"), "-ldl"], check=True)
        self.client_dns = NameServer(directory / "client", library)
        self.dns: dict[Broker, NameServer] = {}
        self.names: dict[Broker, str] = {}
        self.advertised: list[str] = []
        peer_ports = free_ports(len(NAMES))
        seeds = ",".join(f"{name}:{port}" for name, port in zip(NAMES, peer_ports))
        for name, peer_port, grpc_port in zip(NAMES, peer_ports, free_ports(len(NAMES))):
            settings = ["http.listen=127.0.0.1:0", f"cluster.seeds={seeds}"]
            for listener, port in (("peer", peer_port), ("grpc", grpc_port)):
                settings += [f"{listener}.listen=127.0.0.1:{port}", f"{listener}.advertise={name}:{port}"]
            dns = NameServer(directory / f"{name}.dns", library)
            broker = Broker(binary, directory / name, directory / f"{name}.log", dns.wrap, settings)
            self.dns[broker] = dns
            self.names[broker] = name
            self.advertised.append(f"{name}:{grpc_port}")
        super().__init__(list(self.dns))

    def run(self, *arguments: str, stdin: bytes = b"") -> tuple[int, bytes, str]:
        command = [*self.client_dns.wrap, f"CAUDAL_BROKERS={','.join(self.advertised)}", self.binary, *arguments]
        done = subprocess.run(command, input=stdin, capture_output=True, timeout=self.patience, preexec_fn=lifeline.tie)
        return done.returncode, done.stdout, done.stderr.decode()

    def await_problem(self, text: str) -> None:
        self.wait_until(f"health reports {text!r}", lambda: text.encode() in self.run("cluster", "health", "--json")[1], 0.5)

    def await_gate(self, broker: Broker) -> None:
        self.wait_until(f"node {broker.node} passes the gate", lambda: gate(broker)[0] == 200)

    def write(self) -> None:
        self.must("produce", "t", stdin=b"record\n" * RECORDS)


def gate(broker: Broker) -> tuple[int, str]:
    connection = http.client.HTTPConnection(broker.window, timeout=broker.patience)
    try:
        connection.request("GET", "/readyz?replicas=in-sync")
        response = connection.getresponse()
        return response.status, response.read().decode()
    finally:
        connection.close()


def slow(cluster: NamedCluster) -> None:
    """A restarted broker rejoins, and can be part of a quorum."""
    for dns in cluster.dns.values():
        dns.serve(SLOW_MS)
    restarted, stopped, _ = cluster.brokers
    restarted.stop()
    restarted.start()
    cluster.await_gate(restarted)
    stopped.stop()
    cluster.write()


def failing(cluster: NamedCluster) -> None:
    """Health names the lookup. Brokers that knew an address before need none."""
    for dns in cluster.dns.values():
        dns.fail()
    broker = cluster.brokers[2]
    broker.stop()
    broker.spawn()
    cluster.await_problem(f"fails on node {broker.node}: check DNS")
    cluster.dns[broker].serve()
    broker.wait_until_ready()
    cluster.await_gate(broker)


def outdated(cluster: NamedCluster) -> None:
    """The gate stays closed while one peer cannot connect, although that peer is the one that is demoted."""
    third = cluster.control_leader()
    restarted, peer = sorted((broker for broker in cluster.brokers if broker is not third), key=lambda broker: broker.node)
    cluster.dns[peer].misdirect(cluster.names[restarted])
    restarted.stop()
    restarted.start()

    def awaits_only_the_link() -> bool:
        status, reason = gate(restarted)
        if status == 200:
            raise Broken(f"the gate is open, but node {peer.node} cannot connect to node {restarted.node}")
        return f"the link to node {peer.node}" in reason

    cluster.await_problem("link-broken")
    cluster.wait_until("the gate names the link", awaits_only_the_link)
    cluster.dns[peer].serve()
    cluster.await_gate(restarted)
    third.stop()
    cluster.write()


def clients(cluster: NamedCluster) -> None:
    """Commands work with lookups that outlast the SDK's `connect_timeout`, and name one that fails or hangs."""
    cluster.client_dns.serve(3 * SLOW_MS)
    cluster.write()
    cluster.client_dns.serve(SLOW_MS)
    records = cluster.must("consume", "t", "--group", "g", "--offset", "start", "-n", str(RECORDS)).splitlines()
    if len(records) != RECORDS:
        raise Broken(f"the group read {len(records)} of {RECORDS} records")

    def expect_error(text: str) -> None:
        code, _, error = cluster.run("topic", "list", "--timeout", "2s")
        if code == 0 or "the name lookup of" not in error or text not in error:
            raise Broken(f"expected a lookup that {text}, but got exit code {code}: {error}")

    cluster.client_dns.serve(600_000)
    expect_error("has not completed")
    cluster.client_dns.fail()
    expect_error("failed")


def main() -> None:
    cases = {case.__name__: case for case in (slow, failing, outdated, clients)}
    for name in sys.argv[3:] or cases:
        with tempfile.TemporaryDirectory(prefix="caudal-lookups-") as directory:
            cluster = NamedCluster(os.path.abspath(sys.argv[1]), Path(directory))
            try:
                cluster.start()
                cluster.wait_until_well()
                cluster.must("topic", "create", "t", "-p", "3", "-r", "3")
                cluster.wait_until_well()
                cases[name](cluster)
            finally:
                cluster.close()
        print(f"lookups: {name} passed", flush=True)


if __name__ == "__main__":
    lifeline.main(main)
