"""Brokers and child processes, in an environment from which no client reaches AWS."""

import contextlib
import os
import subprocess

import pytest

from tests.testbed import lifeline, offline
from tests.kinesis.sdks import Account
from tests.pubsub.servers import running

offline.isolate()


@pytest.fixture
def start(tmp_path, monkeypatch):
    """Starts brokers. They and the CLI find a cluster key in the working directory, which is the test's."""
    monkeypatch.chdir(tmp_path)
    with contextlib.ExitStack() as stack:

        def start(count, *settings):
            brokers = stack.enter_context(running(tmp_path, count, ["kinesis"], settings))
            stack.callback(lambda: print(brokers.tail()))
            return brokers

        yield start


@pytest.fixture
def start_secured(start):
    """Returns brokers with a cluster key, and an account of `billing`, who may do everything with the streams `orders*`."""

    def start_secured(count, *settings):
        subprocess.run([os.environ["CAUDAL_BIN"], "security", "init"], check=True, capture_output=True)
        brokers = start(count, *settings)
        brokers.must("user", "create", "billing", "--no-password")
        brokers.must("access", "allow", "billing", "all", "orders*", "--group", "*")
        return brokers, Account.create(brokers, "first")

    return start_secured


@pytest.fixture
def spawn(tmp_path):
    """Starts a program that is killed after the test."""
    children = {}

    def spawn(command, environment):
        log = tmp_path / f"program{len(children)}.log"
        with open(log, "w") as errors:
            streams = dict(stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, text=True)
            children[log] = subprocess.Popen(command, env=os.environ | environment, preexec_fn=lifeline.tie, **streams)
        return children[log]

    yield spawn
    for log, child in children.items():
        child.kill()
        child.wait()
        print(log.read_text(errors="replace")[-4000:])
