"""A job that crashes its worker, on the Node.js client with its five streams and its large prefetch."""

import os
import subprocess
from pathlib import Path

from tests.testbed import lifeline, wait_until
from tests.pubsub.servers import lag, running

SUBSCRIPTION = "projects/shop/subscriptions/jobs"
ATTEMPTS = 5


def test_only_the_job_that_crashes_the_worker_becomes_a_dead_letter(tmp_path: Path) -> None:
    with running(tmp_path, 1) as brokers:
        brokers.must("topic", "create", "shop.tasks", "shop.failed")
        brokers.must("queue", "create", "shop.jobs", "--topic", "shop.tasks", "--dead-letter-topic", "shop.failed")
        jobs = "".join("poison\n" if number == 10 else f"{number}\n" for number in range(100))
        subprocess.run([os.environ["CAUDAL_BIN"], "-b", brokers.address, "produce", "shop.tasks"], input=jobs, text=True, check=True, timeout=60)
        command = ["node", str(Path(__file__).with_name("crashing_worker.js")), SUBSCRIPTION]
        environment = {**os.environ, "PUBSUB_EMULATOR_HOST": brokers.address}
        for _ in range(ATTEMPTS):
            assert subprocess.run(command, env=environment, preexec_fn=lifeline.tie, timeout=120, check=False).returncode == 70
        with subprocess.Popen(command, env=environment, preexec_fn=lifeline.tie) as worker:
            try:
                wait_until("all jobs are finished", lambda: lag(brokers, SUBSCRIPTION) == 0)
            finally:
                worker.kill()
        letters = brokers.must("consume", "shop.failed", "-e").decode().split()
        assert letters == ["poison"], f"{len(letters)} dead letters"
