"""The image's configuration works with IPv4, with IPv6 and with both."""

import socket
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

import pytest

from tests.testbed import PATIENCE, Broker, Cluster, Remote
from tests.faults import seccomp
from tests.faults.network import ip
from tests.platforms.workload import BINARY, create_topic, produce_through, run

CONFIGURATION = Path(__file__).resolve().parents[2] / "packages/container.toml"
# As on a kernel that was booted with ipv6.disable=1.
WITHOUT_IPV6 = seccomp.without("EAFNOSUPPORT", "AF_INET6")


class ImageBroker(Broker):
    def __init__(self, *settings, name="data", wrap=()):
        super().__init__(BINARY, name, f"{name}.log", wrap, ["shards=2", "security.allow_insecure=true", "peer.listen=[::]:7172", *settings])

    def command(self):
        return [*self.wrap, BINARY, "serve", "-c", CONFIGURATION, "--data-dir", self.data, *(f"--set={one}" for one in self.settings)]


def check_every_port(host):
    Remote(BINARY, f"{host}:7171").must("topic", "list")
    socket.create_connection((host.strip("[]"), 7172), PATIENCE).close()
    for port, path in ((7173, "/readyz"), (7174, "/subjects")):
        with closing(HTTPConnection(f"{host}:{port}", timeout=PATIENCE)) as connection:
            connection.request("GET", path)
            assert connection.getresponse().status == 200
    assert " brokers:" in run("kcat", "-L", "-m", "60", "-b", f"{host}:9092")


@pytest.mark.parametrize("bindv6only", ["0", "1"])
def test_every_port_serves_both_families(bindv6only):
    Path("/proc/sys/net/ipv6/bindv6only").write_text(bindv6only)
    with closing(ImageBroker()) as broker:
        broker.start()
        check_every_port("127.0.0.1")
        check_every_port("[::1]")


@pytest.mark.parametrize("wrap", [[], WITHOUT_IPV6], ids=["no addresses", "no sockets"])
def test_every_port_serves_a_host_without_ipv6(wrap):
    Path("/proc/sys/net/ipv6/conf/all/disable_ipv6").write_text("1")
    with closing(ImageBroker(wrap=wrap)) as broker:
        broker.start()
        check_every_port("127.0.0.1")


def test_a_specific_address_or_a_port_in_use_does_not_fall_back():
    assert "cannot listen on [::1]:7171" in run(*ImageBroker("grpc.listen=[::1]:7171", wrap=WITHOUT_IPV6).command(), code=1)
    with socket.create_server(("::", 7171), family=socket.AF_INET6):
        assert "Address already in use" in run(*ImageBroker().command(), code=1)


def test_acls_and_the_log_have_the_ipv4_address_of_a_client(monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(Path.cwd()))
    run(BINARY, "security", "init")
    with closing(ImageBroker(f"security.key={Path.cwd()}/cluster.key", "security.require=true", "log.level=debug")) as broker:
        broker.start()
        operator = Remote(BINARY, "127.0.0.1")
        create_topic(operator)
        operator.must("user", "create", "alice", "--save")
        operator.must("access", "allow", "alice", "describe", "orders", "--host", "127.0.0.1")
        for host, is_allowed in (("127.0.0.1", True), ("[::1]", False)):
            assert ("orders" in run(BINARY, "topic", "list", "--profile=alice", "-b", f"{host}:7171")) == is_allowed
        with socket.create_connection(("127.0.0.1", 9092)) as client:
            port = client.getsockname()[1]
        broker.wait_until("the closed connection is logged", lambda: f":{port}" in Path(broker.log).read_text())
        assert "::ffff:" not in Path(broker.log).read_text()


def test_a_cluster_without_ipv4_survives_the_loss_of_a_leader():
    # `ip netns` keeps its names in /run.
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    ip("link", "add", "switch", "up", "address", "02:00:00:00:00:01", "type", "bridge")
    ip("address", "add", "fd00::100/64", "dev", "switch", "nodad")
    hosts = {f"host{number}": f"fd00::{number}" for number in (1, 2, 3)}
    brokers = []
    for name, address in hosts.items():
        ip("netns", "add", name)
        ip("link", "add", name, "up", "master", "switch", "type", "veth", "peer", "name", "eth0", "netns", name)
        ip("-n", name, "address", "add", f"{address}/64", "dev", "eth0", "nodad")
        ip("-n", name, "link", "set", "eth0", "up")
        ip("-n", name, "link", "set", "lo", "up")
        ip("-n", name, "-4", "address", "flush", "dev", "lo")
        seeds = f"cluster.seeds={','.join(hosts.values())}"
        brokers.append(ImageBroker(f"node.host={address}", seeds, name=name, wrap=["nsenter", f"--net=/run/netns/{name}"]))
    with closing(Cluster(brokers)) as cluster:
        cluster.start()
        for broker, address in zip(brokers, hosts.values()):
            broker.address = f"[{address}]:7171"
        create_topic(cluster, replicas=3)
        cluster.wait_until_well()
        check_every_port("[fd00::1]")
        count = produce_through(cluster, cluster.leader("orders", 0).kill)
        offsets = run("kcat", "-Ceq", "-m", "60", "-X", "log_level=0", "-t", "orders", "-f", r"%o\n", "-b", cluster.leader("orders", 0).address.replace("7171", "9092"))
        assert [line for line in offsets.splitlines() if line.isdigit()] == [str(offset) for offset in range(count)]
