"""The static binaries work among the libraries of Debian 11 (glibc 2.31), with name services like those of RHEL."""

import os
import shutil
import socket
from contextlib import closing
from pathlib import Path

import pytest

from tests.testbed import Broker
from tests.faults.network import ip
from tests.platforms.workload import BINARY, create_topic, kill_under_load, run

LAKE = os.environ["CAUDAL_LAKE_BIN"]
CHROOT = ["chroot", "root"]


@pytest.fixture(autouse=True)
def root(isolated):
    root = Path("root")
    shutil.copytree(os.environ["DEBIAN_FILES"], root, symlinks=True)
    (root / "etc/nsswitch.conf").write_text("hosts: files dns myhostname\npasswd: files systemd\n")
    (root / "etc/hosts").write_text("127.0.0.1 localhost\n")
    (root / "etc/resolv.conf").write_text("nameserver 127.0.0.1\n")
    for binary in (BINARY, LAKE):
        assert "INTERP" not in run("readelf", "--program-headers", binary), f"{binary} is not static"
        run("install", "-D", "/dev/null", f"root{binary}")
        run("mount", "--bind", "-o", "ro", binary, f"root{binary}")
    for name in ("dev", "proc"):
        (root / name).mkdir()
        run("mount", "--bind", "-o", "ro", f"/{name}", root / name)
    return root


def test_a_broker_waits_for_a_seed_until_it_resolves(root):
    settings = ["shards=2", "node.host=127.0.0.1", "cluster.seeds=seed.test"]
    with closing(Broker(BINARY, "/data", "broker.log", CHROOT, settings)) as broker:
        broker.spawn()
        broker.wait_until("the seed is reported", lambda: broker.ended() or "seed.test:7172: " in broker.tail())
        assert not broker.ended(), broker.tail()
        (root / "etc/hosts").write_text("127.0.0.1 localhost seed.test\n")
        broker.wait_until_ready()
        create_topic(broker)
        kill_under_load(broker)
        broker.stop()


def test_the_cli_reports_a_name_that_does_not_resolve():
    assert "broker.test" in run(*CHROOT, BINARY, "topic", "list", "-b", "broker.test", "--timeout=1s", code=3)


def test_caudal_lake_loads_a_table_although_one_name_does_not_resolve(root):
    command = [*CHROOT, LAKE, "run", "orders", "--to=/tables", "--exit-at-end", "-b"]
    assert "broker.test" in run(*command, "broker.test", code=3)
    with closing(Broker(BINARY, "/data", "broker.log", CHROOT, ["shards=1"])) as broker:
        broker.start()
        create_topic(broker)
        broker.must("produce", "orders", stdin=b'{"item": "tea"}\n')
        run(*command, "broker.test,localhost")
    assert list(root.glob("tables/caudal/orders/**/*.parquet"))


def test_an_unknown_user_without_a_home_directory_gets_an_error():
    command = ["env", "-u", "HOME", "chroot", "--userspec=12345:0", "root", BINARY, "serve", "--check", "--set=data.dir=~/data"]
    assert "HOME is not set" in run(*command, code=1)


def test_a_broker_starts_at_a_host_name_that_only_myhostname_knows():
    socket.sethostname("rhel.test")
    ip("link", "add", "eth0", "up", "type", "bridge")
    ip("address", "add", "10.231.7.1/24", "dev", "eth0")
    with closing(Broker(BINARY, "/data", "broker.log", CHROOT, ["node.host=rhel.test", "security.allow_insecure=true"])) as broker:
        broker.start()
        assert broker.address == "10.231.7.1:7171"
        run(*CHROOT, BINARY, "topic", "create", "orders", "-b", broker.address)
        run(*CHROOT, BINARY, "produce", "orders", "-b", broker.address, stdin="hello\n")
        broker.stop()
    assert "cannot resolve other.test" in run(*CHROOT, BINARY, "serve", "--check", "--set=node.host=other.test", code=1)
