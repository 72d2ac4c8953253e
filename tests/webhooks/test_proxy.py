"""The guide's nginx configuration, in front of three secured brokers."""

import os
import re
import signal
import socket
import ssl
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.client import HTTPSConnection
from pathlib import Path

import pytest
from senders import Request, build, guide_block, new_secret, run_guide_commands

from tests.testbed import PATIENCE, free_ports, in_folder, lifeline, wait_until

SECRET = new_secret()
ENDPOINT = "/v1/webhooks/repo"
GITHUB_TIMEOUT = 10  # seconds

# What a distribution's nginx.conf provides, with every file in the test's directory.
MAIN = """
daemon off; master_process off; pid nginx.pid; error_log stderr;
events {}
http {
    log_format attempts '$status $upstream_status';
    access_log attempts.log attempts;
    client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp; uwsgi_temp_path temp; scgi_temp_path temp;
    include caudal.conf;
}
"""


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    binary = os.environ["CAUDAL_BIN"]
    subprocess.run([binary, "--quiet", "security", "init"], check=True, timeout=PATIENCE)
    Path("repo.secrets").write_text(SECRET)
    settings = [f"webhook.repo.{setting}" for setting in ("scheme=github", "secrets_file=repo.secrets", "topic=repo-events", "user=github")]
    with closing(in_folder(binary, tmp_path, 3, ["shards=1", *settings])) as cluster:
        cluster.start()
        run_guide_commands(cluster, "caudal topic create")
        setup = 'caudal() { "$CAUDAL_BIN" "$@"; }\n' + guide_block("sh", "caudal user create")
        subprocess.run(["sh", "-ec", setup], env={**os.environ, "CAUDAL_BROKERS": cluster.address}, check=True, timeout=PATIENCE)
        yield cluster


@pytest.fixture
def connect(cluster, tmp_path):
    """Starts nginx, and returns a function that connects to it."""
    certificate = "req -x509 -newkey rsa:2048 -noenc -subj /CN=hooks -addext subjectAltName=IP:127.0.0.1 -keyout privkey.pem -out fullchain.pem"
    subprocess.run(["openssl", *certificate.split()], check=True, capture_output=True, timeout=PATIENCE)
    [port] = free_ports(1)
    replacements = {"listen 443": f"listen 127.0.0.1:{port}", "/etc/nginx/": f"{tmp_path}/"}
    for number, broker in enumerate(cluster.brokers, 1):
        replacements[f"10.0.0.{number}:7171"] = broker.address
    site = guide_block("nginx", "proxy_pass")
    for old, new in replacements.items():
        assert old in site
        site = site.replace(old, new)
    assert "10.0.0." not in site
    Path("caudal.conf").write_text(site)
    Path("nginx.conf").write_text(MAIN)

    def is_listening():
        assert nginx.poll() is None
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    trust = ssl.create_default_context(cafile="fullchain.pem")
    with subprocess.Popen(["nginx", "-e", "stderr", "-p", tmp_path, "-c", "nginx.conf"], preexec_fn=lifeline.tie) as nginx:
        try:
            wait_until("nginx listens", is_listening)
            yield lambda timeout=PATIENCE: HTTPSConnection("127.0.0.1", port, context=trust, timeout=timeout)
        finally:
            nginx.terminate()


def deliver(request: Request, connect: Callable[[], HTTPSConnection], path: str = ENDPOINT) -> int:
    """Returns the status. On an overloaded machine, all three brokers can exceed nginx's timeouts; the sender then tries again."""

    def attempt() -> int | None:
        status, _ = request.send(connect(), path)
        return None if status in (502, 504) else status

    status = wait_until("a broker responds", attempt)
    for line in Path("attempts.log").read_text().splitlines():
        assert not line.startswith("5") or line.count(",") == 2, f"nginx did not try every broker: {line}"
    return status


def test_the_proxy_forwards_only_deliveries_and_outlasts_a_broker(cluster, connect):
    events = [{"vendor": "github", "id": f"id-{at}", "type": "push", "data": {"at": at}, "secret": SECRET} for at in range(12)]
    events[0]["data"]["padding"] = "x" * 2_000_000
    *requests, forged = build([*events, {**events[1], "id": "forged", "secret": new_secret()}])
    for request in requests[:6]:
        assert deliver(request, connect) == 200
    assert deliver(forged, connect) == 401
    assert deliver(forged, connect, ENDPOINT + "/") == 401

    # The broker's errors are JSON, so an HTML page shows that the request did not reach it.
    for method, path, expected in [
        ("GET", ENDPOINT, 403),
        ("POST", "/v1/topics/repo-events/records", 404),
        ("GET", "/v1/projects/default/topics", 404),
        ("POST", "/caudal.v1.ProduceService/Produce", 404),
        ("POST", "/v1/webhooks/../topics/repo-events/records", 404),
        ("POST", "/v1/webhooks/repo%2F..%2F..%2Ftopics%2Frepo-events%2Frecords", 404),
    ]:
        status, body = Request({}, b"{}").send(connect(), path, method)
        assert status == expected and "<html>" in body, (path, status, body)

    cluster.leader("repo-events", 0).kill()
    for request in requests[6:]:
        assert deliver(request, connect) == 200
    # A delivery that nginx has repeated is stored once.
    stored = cluster.must("consume", "repo-events", "-e", "-f", r"%k %v\n").splitlines()
    assert stored == [f"id-{at} ".encode() + request.body for at, request in enumerate(requests)]


def test_the_proxy_gives_up_on_a_broker_that_freezes_during_a_delivery(cluster, connect):
    requests = build([{"vendor": "github", "id": f"id-{at}", "type": "push", "data": {}, "secret": SECRET} for at in range(3)])
    leader = cluster.leader("repo-events", 0)
    followers = [broker for broker in cluster.brokers if broker is not leader]
    # nginx gives each broker one request. The leader accepts its request, and cannot commit it before it freezes.
    for follower in followers:
        follower.process.send_signal(signal.SIGSTOP)
    with ThreadPoolExecutor(len(requests)) as senders:
        # By default, nginx would wait for 60 s.
        statuses = senders.map(lambda request: deliver(request, lambda: connect(timeout=40)), requests)
        time.sleep(0.3)  # If this is too short, the leader freezes before the delivery, which must work too.
        leader.process.send_signal(signal.SIGSTOP)
        for follower in followers:
            follower.process.send_signal(signal.SIGCONT)
        assert list(statuses) == [200] * 3
    leader.kill()
    assert sorted(cluster.must("consume", "repo-events", "-e", "-f", r"%k\n").split()) == [b"id-0", b"id-1", b"id-2"]

    timeouts = re.findall(r"proxy_(?:connect|send|read)_timeout (\d+)s;", guide_block("nginx", "proxy_pass"))
    assert len(timeouts) == 3 and max(map(int, timeouts)) * len(cluster.brokers) < GITHUB_TIMEOUT
