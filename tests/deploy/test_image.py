"""The image runs under Podman, with the `docker` commands of docs/guides/containers.md."""

import re
import shlex
import urllib.request

import pytest

from tests.deploy.containers import BINARY, PACKAGES, PATIENCE, get, run
from tests.deploy.podman import Podman

GUIDE = (PACKAGES.parent / "docs/guides/containers.md").read_text()


def command(fragment):
    """The arguments of the guide's only `docker` command with this text."""
    [line] = [line for line in re.findall(r"^docker (.*)", GUIDE.replace("\\\n", ""), re.M) if fragment in line]
    return shlex.split(line, comments=True)


@pytest.fixture(scope="module")
def images(tmp_path_factory):
    # Podman keeps its state in /run. The mount and the network are those of the namespaces of run.sh.
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    run("ip", "link", "set", "lo", "up")
    podman = Podman(tmp_path_factory.mktemp("podman"))
    podman.build_images()
    yield podman
    run("umount", "--lazy", "/run")


@pytest.fixture
def podman(images):
    yield images
    images("rm", "--all", "--force", "--time=0")
    images("volume", "rm", "--all")
    images("network", "prune", "--force")


def kcat(address, topic):
    return run("kcat", "-C", "-e", "-b", address, "-t", topic).split()


def test_the_volume_keeps_records_when_the_container_is_killed_or_stopped(podman):
    for number, (end, exit_code) in enumerate((("kill", "137"), ("stop", "0"), ("stop", "0"))):
        podman(*command("-p 127.0.0.1:9092:9092 -v"))
        podman.wait_until_healthy("caudal")
        run("kcat", "-P", "-b", "127.0.0.1:9092", "-t", "orders", "-k", "key", input=f"{number}\n")
        assert run(BINARY, "consume", "orders", "-e", "-b", "127.0.0.1:7171").split() == [str(it) for it in range(number + 1)]
        podman(end, "caudal")
        assert podman("wait", "caudal").strip() == exit_code
        podman("rm", "caudal")


def test_any_uid_can_write_to_the_data_directory(podman):
    # Docker gives a new volume the owner and the mode of the image's directory. Podman would give it to the container's user.
    podman("run", "-d", "--name=caudal", "--image-volume=ignore", "--user=1000680000", "--env=CAUDAL_ALLOW_INSECURE=true", "caudal")
    podman.wait_until_healthy("caudal")
    podman("exec", "caudal", "caudal", "topic", "create", "orders")


def test_every_protocol_works_through_remapped_ports(podman):
    podman(*command("17171:7171"))
    podman.wait_until_healthy("caudal")
    run(BINARY, "topic", "create", "orders", "-p", "1", "-b", "127.0.0.1:17171")
    run(BINARY, "produce", "orders", "-b", "127.0.0.1:17171", input="1\n")
    request = urllib.request.Request("http://127.0.0.1:17171/v1/topics/orders/records", b"2", {"Content-Type": "application/json"})
    urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=PATIENCE).close()
    assert kcat("127.0.0.1:19092", "orders") == ["1", "2"]
    assert run(BINARY, "consume", "orders", "-e", "-g", "billing", "-b", "127.0.0.1:17171").split() == ["1", "2"]
    status, page = get("http://127.0.0.1:17173/ui/topics")
    assert status == 200 and "orders" in page


def test_an_application_and_the_host_share_a_single_broker(podman):
    podman(*command("network create"))
    podman(*command("node.host=caudal"))
    podman.wait_until_healthy("caudal")
    application = ("run", "--rm", "--interactive", "--network", "shop")
    podman(*application, "kcat", "-P", "-b", "caudal:9092", "-t", "orders", input="1\n")
    assert podman(*application, "--entrypoint", "caudal", "caudal", "consume", "orders", "-e", "-b", "caudal:7171") == "1\n"
    assert kcat("127.0.0.1:9092", "orders") == ["1"]
    assert run(BINARY, "consume", "orders", "-e", "-b", "127.0.0.1:7171") == "1\n"


def test_the_commands_that_need_a_temporary_directory_work(podman):
    run_word, *dev = command("caudal dev")
    for options in ([], ["--user=12345"], ["--read-only", "--tmpfs=/tmp"]):
        assert "orders" in podman(run_word, *options, *dev)
    podman(*command("-p 127.0.0.1:9092:9092 -v"))
    podman.wait_until_healthy("caudal")
    podman("exec", "caudal", "caudal", "topic", "create", "orders")
    podman("exec", "--interactive", "caudal", "caudal", "produce", "orders", "--input", "csv", input="id,item\n1,tea\n")
    assert podman("exec", "caudal", "caudal", "consume", "orders", "-e") == '{"id":1,"item":"tea"}\n'


def test_the_compose_file_starts_a_secured_cluster(podman, tmp_path):
    podman(*({"$(id -u)": "0"}.get(word, word.replace("$PWD", str(tmp_path))) for word in command("security init")))
    with podman.docker_api() as environment:
        environment |= {"CAUDAL_CLUSTER_KEY": (tmp_path / "cluster.key").read_text(), "COMPOSE_FILE": PACKAGES / "compose.yaml"}
        # Without systemd, Podman does not schedule the health checks that `--wait` needs.
        run("docker-compose", "up", "--detach", env=environment)
        container = "caudal-caudal-1-1"
        podman.wait_until_healthy(container)
        podman("healthcheck", "run", container)
        podman("exec", container, "caudal", "topic", "create", "orders", "-r", "3")
        podman("exec", "--interactive", container, "caudal", "produce", "orders", input="1\n")
        # The root file system is read-only, and the input is copied to /tmp.
        podman("exec", "--interactive", container, "caudal", "produce", "orders", "--input", "csv", "--dry-run", input="id,item\n1,tea\n")
        (tmp_path / "kcat.conf").write_text(podman("exec", container, "caudal", "user", "create", "alice", "--admin", "--for", "librdkafka"))
        (tmp_path / "ca.pem").write_text(podman("exec", container, "caudal", "security", "authority", "--pem"))
        assert run("kcat", "-F", "kcat.conf", "-X", "ssl.ca.location=ca.pem", "-Ce", "-b", "127.0.0.1:7184", "-t", "orders", cwd=tmp_path) == "1\n"
        run("docker-compose", "down", env=environment)
