"""Behind a proxy, no client exits, and no record is lost or reordered.

With an open cluster, nginx and Traefik have their default limits. With a secured one, they have the guide's configuration.
"""

import os
import signal
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.testbed import PATIENCE
from tests.grpc.projects import Project
from tests.proxies.deployment import PROXIES, Deployment, deployed

ROUNDS = int(os.environ.get("CAUDAL_ROUNDS", "1"))
# Longer than the default timeouts of both proxies.
IDLE_SECONDS = 70
# The Go consumer acknowledges each record with up to 9 bytes, so these exceed nginx's 1 MiB.
BACKLOG_RECORDS = 130_000


@pytest.fixture(params=["open", "secured"])
def deployment(request: pytest.FixtureRequest, proxy: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Deployment]:
    monkeypatch.chdir(tmp_path)
    with deployed(proxy, request.param == "secured") as deployment:
        yield deployment


def reconnections(deployment: Deployment, reader: str) -> int:
    return deployment.readers[reader].log().count("reconnecting")


@pytest.mark.parametrize("proxy", PROXIES)
def test_clients_continue_while_brokers_are_killed(deployment: Deployment, projects: list[Project]) -> None:
    deployment.start_workers(projects)
    deployment.start_consumers(projects)
    deployment.start_writers(projects)
    with deployment.steady_load():
        deployment.wait_for_progress()
        for broker in deployment.cluster.brokers * ROUNDS:
            broker.kill()
            deployment.wait_for_progress()
            broker.start()
            deployment.cluster.wait_until_well()

    deployment.finish()
    # Whichever broker had a consumer's stream, it was killed.
    assert all(reconnections(deployment, f"{project.language}-consume") for project in projects)


@pytest.mark.parametrize("deployment", ["secured"], indirect=True)
@pytest.mark.parametrize("proxy", ["nginx", "traefik"])
def test_the_guides_settings_end_the_streams_of_a_frozen_broker(deployment: Deployment, projects: list[Project]) -> None:
    def count() -> int:
        return sum(reconnections(deployment, f"{project.language}-consume") for project in projects)

    deployment.start_consumers(projects)
    deployment.start_writers(projects)
    with deployment.steady_load():
        deployment.wait_for_progress()
        before = count()
        # It is not known which brokers have the streams.
        for broker in deployment.cluster.brokers:
            broker.process.send_signal(signal.SIGSTOP)
            deployment.wait_for_progress()
            has_reconnected = count() > before
            broker.process.send_signal(signal.SIGCONT)
            deployment.cluster.wait_until_well()
            if has_reconnected:
                break

    assert has_reconnected
    deployment.finish()


@pytest.mark.parametrize("proxy", ["nginx", "traefik"])
def test_clients_survive_the_default_limits_and_the_guides_settings_avoid_them(deployment: Deployment, projects: list[Project], proxy: str) -> None:
    has_default_limits = not deployment.login
    consumers = [f"{project.language}-consume" for project in projects]
    deployment.start_consumers(projects)
    deployment.start_writers(projects)
    deployment.send_with_each_writer()
    deployment.wait_for_deliveries()

    before = {name: reconnections(deployment, name) for name in consumers}
    end = time.monotonic() + IDLE_SECONDS
    deployment.wait("the streams have been idle", lambda: time.monotonic() > end)
    were_reset = [name for name in consumers if reconnections(deployment, name) > before[name]]
    assert were_reset == (consumers if proxy == "traefik" and has_default_limits else [])

    if proxy == "nginx":
        resets = reconnections(deployment, "go-consume")
        deployment.send("cli-produce", BACKLOG_RECORDS)
        deployment.wait_for_deliveries(5 * PATIENCE)
        assert (reconnections(deployment, "go-consume") > resets) == has_default_limits

    deployment.send_with_each_writer()
    deployment.finish()
