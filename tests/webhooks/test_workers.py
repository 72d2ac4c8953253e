"""The guides' workers, on Google's clients for Python and Node.js."""

import os
import subprocess
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

import pytest
from senders import build, guide_block, new_secret, run_guide_commands
from workers import load_balancer, worker

from tests.testbed import PATIENCE, Broker, in_folder

SECRET = new_secret()
DAY = 24 * 3600

# Each run appends a line to the file `runs`. `slow` outlasts the queue's lease, `flaky` fails once, and `broken` always fails.
JOBS = {
    "python": """
import time
seen = set()
def handle(body, headers):
    with open("runs", "ab") as runs:
        runs.write(body + b"\\n")
    is_first = body not in seen
    seen.add(body)
    if body == b"slow":
        time.sleep(int(headers["seconds"]))
    if body == b"broken" or (body == b"flaky" and is_first):
        raise ValueError("no such customer")
""",
    "js": """
import { appendFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
const seen = new Set();
export async function handle(body, headers) {
  const name = body.toString();
  appendFileSync("runs", `${name}\\n`);
  const isFirst = !seen.has(name);
  seen.add(name);
  if (name === "slow") await setTimeout(1000 * headers.seconds);
  if (name === "broken" || (name === "flaky" && isFirst)) throw new Error("no such customer");
}
""",
}

REMIND = """
import { appendFileSync } from "node:fs";
export const handle = (body) => appendFileSync("runs", `${body} ${Date.now()}\\n`);
"""


@pytest.fixture(autouse=True)
def in_own_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("runs").touch()


def runs() -> list[str]:
    """The complete lines that jobs have written."""
    return Path("runs").read_text().split("\n")[:-1]


@pytest.mark.parametrize("language", JOBS)
def test_a_worker_survives_slow_and_failing_jobs(tmp_path: Path, capfd: pytest.CaptureFixture[str], language: str) -> None:
    good = ["slow", *(f"easy-{number}" for number in range(10))]
    with closing(in_folder(os.environ["CAUDAL_BIN"], tmp_path, 1, ["shards=1"])) as broker:
        broker.start()
        broker.must("topic", "create", "tasks", "failed")
        broker.must(*"queue create jobs --topic tasks --dead-letter-topic failed --lease 1s --backoff 100ms:100ms".split())
        broker.must("produce", "tasks", "-H", "seconds=3", stdin="\n".join(["broken", "flaky", *good]).encode())
        with worker(language, JOBS[language], broker.address, "jobs") as process:
            broker.wait_until("all jobs are finished", lambda: broker.json("queue", "describe", "jobs")["lag"] == 0, interval=0.5)
            assert process.poll() is None
        assert Counter(runs()) == {**dict.fromkeys(good, 1), "flaky": 2, "broken": 5}
        assert broker.must("consume", "failed", "-n", "1") == b"broken\n"
        assert "no such customer" in capfd.readouterr().err

        with worker(language, JOBS[language], broker.address, "misspelled") as process:
            assert process.wait(PATIENCE) != 0
        assert "misspelled" in capfd.readouterr().err


# Each job notes its start and its end, and runs until the file `release` exists.
BLOCKING_JOBS = {
    "python": """
import os, time
def handle(body, headers):
    print("start", body.decode(), file=open("runs", "a"), flush=True)
    while not os.path.exists("release"):
        time.sleep(0.05)
    print("end", body.decode(), file=open("runs", "a"), flush=True)
""",
    "python-async": """
import asyncio, os
lock = asyncio.Lock()
async def handle(body, headers):
    print("start", body.decode(), file=open("runs", "a"), flush=True)
    async with lock:  # It works in only one event loop.
        while not os.path.exists("release"):
            await asyncio.sleep(0.05)
    print("end", body.decode(), file=open("runs", "a"), flush=True)
""",
    "js": """
import { appendFileSync, existsSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
export async function handle(body) {
  appendFileSync("runs", `start ${body}\\n`);
  while (!existsSync("release")) await setTimeout(50);
  appendFileSync("runs", `end ${body}\\n`);
}
""",
}

# The record's value selects a handler that does not finish its job, although calling it raises no error.
UNFINISHED_JOBS = {
    "python": """
import sys
def generator():
    yield
async def async_generator():
    yield
async def rejection():
    raise ValueError("no such customer")
async def nested():
    return rejection()
async def exits():
    sys.exit(0)
def handle(body, headers):
    return globals()[body.decode()]()
""",
    "js": """
const handlers = {
  *generator() {},
  async *async_generator() {},
  rejection: () => Promise.reject(new Error("no such customer")),
  nested: async () => handlers.generator(),
};
export const handle = (body) => handlers[body]();
""",
}


@pytest.fixture
def broker(tmp_path: Path) -> Iterator[Broker]:
    """A broker with the queue `jobs`, whose jobs have one attempt."""
    with closing(in_folder(os.environ["CAUDAL_BIN"], tmp_path, 1, ["shards=1"])) as cluster:
        cluster.start()
        cluster.must("topic", "create", "tasks", "failed")
        cluster.must(*"queue create jobs --topic tasks --dead-letter-topic failed --max-attempts 1".split())
        yield cluster.brokers[0]


def totals(broker: Broker) -> dict[str, int]:
    return dict(broker.json("queue", "describe", "jobs")["totals"])


@pytest.mark.parametrize("kind", BLOCKING_JOBS)
def test_a_worker_finishes_its_running_jobs_after_sigterm(broker: Broker, kind: str) -> None:
    broker.must("produce", "tasks", stdin=b"a\nb\nc\nd\n")
    with worker(kind.removesuffix("-async"), BLOCKING_JOBS[kind], broker.address, "jobs") as process:
        broker.wait_until("four jobs run", lambda: len(runs()) == 4)
        for _ in range(2):
            process.terminate()
            with pytest.raises(subprocess.TimeoutExpired):
                process.wait(0.5)

        Path("release").touch()
        assert process.wait(PATIENCE) == 0

    assert sorted(runs()) == [f"{event} {job}" for event in ("end", "start") for job in "abcd"]
    assert (totals(broker)["delivered"], totals(broker)["accepted"]) == (4, 4)


@pytest.mark.parametrize("language", UNFINISHED_JOBS)
def test_a_worker_accepts_no_job_that_has_not_finished(broker: Broker, capfd: pytest.CaptureFixture[str], language: str) -> None:
    jobs = ["generator", "async_generator", "rejection", "nested"]
    if language == "python":
        jobs.insert(0, "exits")
    broker.must("produce", "tasks", stdin="\n".join(jobs).encode())
    with worker(language, UNFINISHED_JOBS[language], broker.address, "jobs") as process:
        broker.wait_until("all jobs are finished", lambda: broker.json("queue", "describe", "jobs")["lag"] == 0, interval=0.5)
        process.terminate()
        assert process.wait(PATIENCE) == 0

    assert totals(broker)["accepted"] == 0
    assert "handle must not be a generator" in capfd.readouterr().err


def open_issues(broker: Broker, delays: dict[int, int]) -> dict[int, int]:
    """Delivers an event for each issue number, whose reminder is due in so many seconds. Returns those times, in Unix seconds."""
    due = {number: int(time.time()) + delay for number, delay in delays.items()}
    events = []
    for number, seconds in due.items():
        issue = {"number": number, "created_at": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds - DAY))}
        data = {"action": "opened", "issue": issue}
        events.append({"vendor": "github", "id": f"id-{number}", "type": "issues", "data": data, "secret": SECRET, "form": number % 2 == 0})
    for request in build(events):

        def is_stored(request=request) -> bool:
            status, body = request.send(HTTPConnection(broker.address, timeout=PATIENCE), "/v1/webhooks/repo")
            assert status == 200 or status >= 500, body
            return status == 200

        broker.wait_until("the delivery is stored", is_stored)
    return due


def test_a_webhook_schedules_a_reminder_that_is_neither_lost_nor_early_when_a_broker_is_killed(tmp_path: Path) -> None:
    Path("repo.secrets").write_text(SECRET)
    settings = [f"webhook.repo.{setting}" for setting in ("scheme=github", "secrets_file=repo.secrets", "topic=repo-events")]
    with closing(in_folder(os.environ["CAUDAL_BIN"], tmp_path, 3, ["shards=1", *settings])) as cluster:
        cluster.start()
        run_guide_commands(cluster, "caudal topic create")
        run_guide_commands(cluster, "caudal queue create")
        cluster.wait_until_well()
        # The victim runs the forwarder, and both workers are connected to it.
        coordinator = cluster.json("queue", "describe", "repo-timer")["coordinator"]
        [victim] = [broker for broker in cluster.brokers if broker.node == coordinator]
        survivor = next(broker for broker in cluster.brokers if broker is not victim)

        def wait_for_reminders(numbers: range) -> None:
            cluster.wait_until(f"the reminders of {numbers} arrive", lambda: {int(run.split()[0]) for run in runs()} >= set(numbers))

        with (
            load_balancer(lambda: survivor.address if victim.ended() else victim.address) as address,
            worker("python", guide_block("python", "deliver-at"), address, "triage"),
            worker("js", REMIND, address, "remind"),
        ):
            # The first reminder shows that both workers run. The other one must stay away however slow the machine is.
            due = open_issues(victim, {99: DAY, 0: 0})
            wait_for_reminders(range(1))
            due |= open_issues(victim, {number: 2 + number for number in range(1, 7)})
            wait_for_reminders(range(2))
            victim.kill()
            due |= open_issues(survivor, dict.fromkeys(range(7, 12), 6))
            wait_for_reminders(range(12))

        for run in runs():
            number, arrived_ms = map(int, run.split())
            print(f"reminder {number} was {arrived_ms - due[number] * 1000} ms late")
            assert arrived_ms >= due[number] * 1000
        assert survivor.must("consume", "repo-failed", "repo-timer.dead", "-e") == b""
        survivor.wait_until("tomorrow's reminder waits", lambda: survivor.json("queue", "describe", "repo-timer")["forwarding"]["waiting"])
