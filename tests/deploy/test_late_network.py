"""A broker that starts before DNS or its network interface waits for them, instead of using up systemd's restarts."""

import ctypes
import os
import select
import socket
import socketserver
import struct
import threading
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

import pytest

from tests.testbed import Broker
from tests.deploy.containers import BINARY, PATIENCE, run
from tests.faults.network import ip

CLONE_NEWNET = 0x40000000
ADDRESS = "10.231.7.1"
DNS_SERVER = ("127.0.0.1", 53)
TYPE_A = b"\0\1"

# A query without a response blocks for 150 s, which is the most that glibc allows.
RESOLVER_FILES = {
    "resolv.conf": "nameserver 127.0.0.1\noptions timeout:30 attempts:5\n",
    "nsswitch.conf": "hosts: files dns\n",
    "hosts": "127.0.0.1 localhost\n",
}


@pytest.fixture(autouse=True)
def isolated(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """A network with only loopback, and a resolver that knows no other."""
    assert os.getpid() == 1, "start these tests with tests/deploy/run.sh"
    assert ctypes.CDLL(None).unshare(CLONE_NEWNET) == 0
    ip("link", "set", "lo", "up")
    monkeypatch.chdir(tmp_path)

    with ExitStack() as mounts:
        for name, text in RESOLVER_FILES.items():
            Path(name).write_text(text)
            run("mount", "--bind", name, f"/etc/{name}")
            mounts.callback(run, "umount", f"/etc/{name}")

        # glibc would pass its queries to the machine's cache daemon.
        if Path("/run/nscd").exists():
            run("mount", "-t", "tmpfs", "tmpfs", "/run/nscd")
            mounts.callback(run, "umount", "/run/nscd")
        yield


class DnsHandler(socketserver.DatagramRequestHandler):
    """Resolves every name to ADDRESS."""

    def handle(self) -> None:
        query = self.rfile.read()
        question = query[12 : query.index(0, 12) + 5]
        is_ipv4 = question[-4:-2] == TYPE_A
        self.wfile.write(query[:2] + struct.pack("!5H", 0x8180, 1, is_ipv4, 0, 0) + question)
        if is_ipv4:
            self.wfile.write(struct.pack("!3HIH", 0xC00C, 1, 1, 0, 4) + socket.inet_aton(ADDRESS))


@contextmanager
def dns() -> Iterator[None]:
    with socketserver.UDPServer(DNS_SERVER, DnsHandler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()


def add_interface() -> None:
    ip("link", "add", "eth0", "up", "type", "bridge")
    ip("address", "add", f"{ADDRESS}/24", "dev", "eth0")


class ServiceBroker(Broker):
    """Has the default listeners, as under systemd."""

    def __init__(self, setting: str) -> None:
        super().__init__(str(BINARY), "data", "broker.log", settings=["shards=1", "security.allow_insecure=true", setting])

    def command(self) -> list[str]:
        return [self.binary, "serve", "--data-dir=data", *(f"--set={one}" for one in self.settings)]

    def await_log(self, text: str) -> None:
        self.wait_until(f"the log has {text!r}", lambda: self.ended() or text in self.tail())
        assert not self.ended(), self.tail()


@pytest.mark.parametrize("key", ["cluster.seeds", "node.host"])
def test_a_broker_names_the_failed_lookup_and_starts_when_dns_does(key: str) -> None:
    add_interface()
    with closing(ServiceBroker(f"{key}=broker.test")) as broker:
        broker.spawn()
        broker.await_log(f"waiting for DNS: cannot resolve broker.test (Temporary failure in name resolution) in {key}")
        with dns():
            broker.wait_until_ready()
            broker.must("topic", "create", "orders")
            socket.create_connection((ADDRESS, 7174), PATIENCE).close()
            broker.stop()


@pytest.mark.parametrize("setting", [f"cluster.seeds={ADDRESS}", f"node.host={ADDRESS}", f"grpc.listen={ADDRESS}:7171"])
def test_a_missing_address_fails_the_first_start_and_only_delays_a_restart(setting: str) -> None:
    with closing(ServiceBroker(setting)) as broker:
        broker.spawn()
        assert broker.process.wait(PATIENCE) == 1 and ADDRESS in broker.tail()

        add_interface()
        broker.start()
        broker.must("topic", "create", "orders")
        broker.kill()
        ip("link", "delete", "eth0")

        broker.spawn()
        broker.await_log("waiting for a network interface")
        add_interface()
        broker.wait_until_ready()
        assert b"orders" in broker.must("topic", "list")
        broker.stop()


def test_sigterm_does_not_wait_for_a_dns_server_that_is_silent() -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as silent, closing(ServiceBroker("node.host=broker.test")) as broker:
        silent.bind(DNS_SERVER)
        broker.spawn()
        assert select.select([silent], [], [], PATIENCE)[0], "the lookup has begun"
        broker.stop()
        assert "cannot resolve" not in broker.tail()


def test_a_check_of_the_configuration_does_not_wait() -> None:
    with pytest.raises(AssertionError, match=r"exit code 1: .*cannot resolve a.test \(.*\), b.test \(.*\) in cluster.seeds"):
        run(BINARY, "serve", "--check", "--seeds=a.test,b.test")
