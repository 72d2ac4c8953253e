"""A forwarding queue delays jobs by up to a minute, so that some are waiting during every fault. A job is `NUMBER@DUE_MS`."""

import itertools
import random
import time
from collections import namedtuple

from tests.testbed import PATIENCE, Broken, wait_until
from tests.soak.schema_load import kafka_producer
from tests.soak.site import USER, Program
from tests.soak.workload import Workload, Writes

TOPIC, TARGET, QUEUE = "later", "reminders", "timer"
WAITING = f"{QUEUE}.waiting"
# Some jobs are already overdue.
DELAYS_MS = (-5_000, 60_000)
# How far the cluster's time may be from the test's.
CLOCK_ERROR_MS = 10_000
# The queue's coordinator decides that a job is due, but the target's leader sets its timestamp. Their times can differ slightly.
TIMESTAMP_ERROR_MS = 100
CONSUME = ("consume", TARGET, "--timeout", "60s", "-f", r"%v %d %h{%k=%v }\n")

# `timestamp_ms` is by the cluster's clock, and `received_ms` by the test's.
Delivery = namedtuple("Delivery", "job headers timestamp_ms received_ms")


def now_ms():
    return time.time_ns() // 1_000_000


def due_ms(job):
    return int(job.split("@")[1])


def parse(line):
    job, timestamp, *headers = line.split()
    return Delivery(job, dict(header.split("=", 1) for header in headers), int(timestamp), now_ms())


def undelivered(jobs, deliveries):
    return sorted(set(jobs) - {delivery.job for delivery in deliveries})


def wait_for_deliveries(door, jobs, read):
    def details():
        return f"{undelivered(jobs, read())[:10]}\n{door.run('queue', 'explain', QUEUE)[1].decode()}"

    wait_until("every delayed job is delivered", lambda: not undelivered(jobs, read()), seconds=door.patience, interval=1, details=details)
    return read()


def read_target(door, records):
    """A restored queue must first forward the jobs that were waiting when it was copied."""
    jobs = [record.value for record in records[TOPIC]]
    return wait_for_deliveries(door, jobs, lambda: [parse(line) for line in door.must(*CONSUME, "-e").decode().splitlines()])


class DelayedLoad(Workload):
    """`writes` omits the target, because a restored queue appends to it in another order."""

    def __init__(self, site):
        super().__init__(site)
        self.writes[TOPIC] = Writes()
        self.numbers, self.deliveries, self.partial_line = itertools.count(), [], ""
        site.create_tiered(TOPIC, 1)
        site.create_tiered(TARGET, 1)
        site.door.must("--profile", USER, "queue", "create", QUEUE, "--topic", TOPIC, "--forward-to", TARGET)
        self.producer = kafka_producer(site, enable_idempotence=True)
        self.consumer = Program(site, "delayed-follower", site.binary, *CONSUME, "--profile", USER)
        self.output = site.stack.enter_context(open(self.consumer.output))
        # The waiting topic is not trimmed for six hours. At this rate, its growth is within the slack of resources.py.
        self.repeat(self.produce, 1)
        self.repeat(self.receive, 0.2)

    def produce(self):
        number = next(self.numbers)
        # Every other job is due soon, so that a wait for progress is short.
        due = now_ms() + (random.randint(*DELAYS_MS) if number % 2 else 2_000)
        job = f"{number}@{due}"

        def acknowledged(error, _):
            if error:
                raise Broken(f"the delayed job {job} failed: {error}")
            self.writes[TOPIC].acknowledge(job)

        self.writes[TOPIC].send(job)
        self.producer.produce(TOPIC, job, headers={"deliver-at": str(due)}, on_delivery=acknowledged)
        self.producer.poll(0.1)

    def receive(self):
        *lines, self.partial_line = (self.partial_line + self.output.read()).split("\n")
        self.deliveries += [parse(line) for line in lines]
        return self.deliveries

    def progress(self):
        return {"delayed jobs": len(self.writes[TOPIC].acknowledged_at), "delivered jobs": len({delivery.job for delivery in self.deliveries})}

    def finish(self):
        super().finish()
        if self.producer.flush(PATIENCE):
            raise Broken("delayed jobs are still unacknowledged")
        jobs = self.writes[TOPIC].acknowledged_at
        wait_for_deliveries(self.site.door, jobs, self.receive)
        self.consumer.kill()
        lateness = [delivery.received_ms - due_ms(delivery.job) for delivery in self.deliveries]
        print(f"{len(jobs):,} delayed jobs had {len(lateness):,} deliveries, {min(lateness):,} to {max(lateness):,} ms after their time", flush=True)
