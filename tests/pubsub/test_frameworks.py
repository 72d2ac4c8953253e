"""Celery and Relé create their own topics and subscriptions."""

import json
import queue
import subprocess
import sys
from pathlib import Path

import pytest
from google.auth.credentials import AnonymousCredentials

from tests.testbed import PATIENCE, lifeline, wait_until
from tests.pubsub.servers import lag, running


@pytest.fixture
def brokers(tmp_path, monkeypatch):
    with running(tmp_path, 1) as started:
        monkeypatch.setenv("PUBSUB_EMULATOR_HOST", started.address)
        monkeypatch.setenv("PYTHONPATH", str(Path(__file__).parents[2]))
        yield started


def test_celery_runs_and_retries_tasks_across_a_restart_of_the_broker(brokers, tmp_path):
    def submit(name):
        # Celery does not wait until a task is published, so the producer stays until its input is closed.
        script = f"import sys\nfrom tests.pubsub.celery_app import touch\nfor n in range(20): touch.delay({str(tmp_path / name)!r} + str(n), n % 2)\nsys.stdin.read()"
        with subprocess.Popen([sys.executable, "-c", script], stdin=subprocess.PIPE, preexec_fn=lifeline.tie):
            wait_until(f"the {name} tasks have run", lambda: len(list(tmp_path.glob(f"{name}*"))) == 20)
        wait_until("they are acknowledged", lambda: lag(brokers, "projects/shop/subscriptions/kombu-celery") == 0)

    log = tmp_path / "worker.log"
    log.touch()
    command = [sys.executable, "-m", "celery", "-A", "tests.pubsub.celery_app", "worker", "--pool", "threads", "-l", "info", "-f", log]
    with subprocess.Popen(command, preexec_fn=lifeline.tie) as worker:
        try:
            wait_until("the worker has started", lambda: " ready." in log.read_text() or worker.poll() is not None)
            assert worker.poll() is None
            submit("first")
            brokers.brokers[0].kill()
            brokers.start()
            submit("second")
            assert "failed to update subscription" not in log.read_text()
        finally:
            worker.kill()
            print(log.read_text())


def test_rele_creates_its_topic_and_receives(brokers):
    # It reads the environment when it is imported.
    import rele

    subscriber = rele.Subscriber("shop", AnonymousCredentials(), ["europe-west1"], None)
    subscription, received = rele.Subscription(print, "orders", prefix="billing"), queue.Queue()
    subscriber.update_or_create_subscription(subscription)
    rele.Publisher("shop", AnonymousCredentials(), json.JSONEncoder, PATIENCE, None).publish("orders", {"id": 7}, blocking=True)
    future = subscriber.consume(subscription.name, received.put, None)
    try:
        assert json.loads(received.get(timeout=PATIENCE).data) == {"id": 7}
    finally:
        future.cancel()
        future.result(PATIENCE)
