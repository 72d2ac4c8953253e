"""The services of the Compose file form a cluster that other containers and the Docker host can use."""

import contextlib
import json
import os
import socket
import threading

import pytest

from tests.deploy.containers import BINARY, PACKAGES, USER, WORKDIR, Container, get, run, until

RECORDS = [str(number) for number in range(100)]


def render(key):
    environment = {"PATH": os.environ["PATH"], "CAUDAL_CLUSTER_KEY": key}
    return json.loads(run("docker-compose", "-f", PACKAGES / "compose.yaml", "config", "--format=json", env=environment))["services"]


def publish(port, address, request):
    """Forwards a published port of the test's own namespace to a container, until the test ends."""
    listener = socket.create_server((port["host_ip"], int(port["published"])))
    request.addfinalizer(listener.close)
    # Finalizers run in reverse order. Closing alone would not interrupt `accept`, which keeps the port.
    request.addfinalizer(lambda: listener.shutdown(socket.SHUT_RDWR))

    def copy(source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)

    def accept():
        while True:
            try:
                client, _ = listener.accept()
            except OSError:
                return
            server = socket.create_connection((address, port["target"]))
            for ends in ((client, server), (server, client)):
                threading.Thread(target=copy, args=ends, daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()


def up(engine, services):
    """Like `docker compose up --wait`."""
    containers = {}
    for name, service in services.items():
        [mount] = service["volumes"]
        assert mount["target"] == WORKDIR
        volume = engine.directory / mount["source"]
        volume.mkdir(exist_ok=True)
        run("chown", USER, volume)
        containers[name] = Container(engine, [name], service["environment"], volume)
        containers[name].start(service["command"])
    for name, service in services.items():
        kind, *command = service["healthcheck"]["test"]
        assert kind == "CMD", "the image has no shell"
        until(f"{name} is healthy", lambda container=containers[name], command=command: container.succeeds(*command))
    return containers


def test_a_missing_key_is_named():
    with pytest.raises(AssertionError, match="exit code 1: .*caudal security init"):
        render("")


def test_containers_and_the_host_reach_the_cluster_after_it_was_recreated(engine, request):
    services = render(engine.key)
    containers = up(engine, services)
    containers["caudal-1"].execute("caudal", "topic", "create", "orders", "-p", "6", "-r", "3")
    containers["caudal-2"].execute("caudal", "produce", "orders", input="\n".join(RECORDS))
    kcat = [*containers["caudal-3"].kcat(), "-C", "-e", "-t", "orders", "-b"]
    for container in containers.values():
        container.stop()
    containers = up(engine, services)

    def consumed(*command):
        return sorted(run(*command, cwd=engine.directory).split(), key=int)

    assert consumed(*engine.unused[0].enter, *kcat, "caudal-1:9092") == RECORDS

    for name, service in services.items():
        for port in service["ports"]:
            publish(port, containers[name].host.address, request)
    # The Docker host does not know the names of services, unless the user adds them as the guide describes.
    names = engine.directory / "hosts"
    names.touch()
    run("mount", "--bind", names, "/etc/hosts")
    try:
        assert consumed(*kcat, "127.0.0.1:7184") == RECORDS
        assert get("http://127.0.0.1:7183/readyz") == (200, "ready\n")
        names.write_text("127.0.0.1 caudal-1 caudal-2 caudal-3\n")
        assert consumed(BINARY, "consume", "orders", "-e", "-b", "caudal-1:7181") == RECORDS
    finally:
        run("umount", "/etc/hosts")
