"""A queue with order by key on a tiered topic. Its two workers accept most tasks, release some once, and reject some as dead letters.

It promises what an ordered Pub/Sub subscription with exactly-once delivery does, so the same checker applies.
"""

import functools
import math
import threading
import time

from caudal.v1 import fetch_pb2, queue_pb2
from caudal.v1.queue_pb2_grpc import QueueServiceStub

from tests.testbed import PATIENCE, Broken
from tests.pubsub.history import NACK, History, data_of
from tests.soak.any_broker import AnyBroker
from tests.soak.schema_load import kafka_producer
from tests.soak.site import USER, basic_login
from tests.soak.workload import Workload, Writes

TOPIC, DEAD, QUEUE = "tasks", "dead", "jobs"
GUARANTEES, KEYS, BACKLOG = "ordered-once", 10, 50


def is_poison(task):
    return task.endswith("7")


class QueueLoad(Workload):
    def __init__(self, site):
        super().__init__(site)
        self.writes = {TOPIC: Writes(), DEAD: Writes()}
        self.history, self.lock, self.drained = History(), threading.Lock(), threading.Event()
        # `handled_at` has the time just before a worker first tried to finish a task.
        self.sent, self.released, self.handled_at, self.confirmed_at = 0, set(), {}, {}
        site.stack.callback(self.drained.set)
        site.create_tiered(TOPIC, 2)
        site.create_tiered(DEAD, 1)
        options = ("--order", "key", "--dead-letter-topic", DEAD, "--max-attempts", "100", "--lease", "5s", "--backoff", "200ms")
        site.door.must("--profile", USER, "queue", "create", QUEUE, "--topic", TOPIC, *options)
        self.producer, addresses = kafka_producer(site, enable_idempotence=True), site.addresses("grpc").split(",")
        self.producing = self.repeat(self.produce, 0.1)
        for name, order in (("first", addresses), ("second", addresses[::-1])):
            brokers = AnyBroker(site.stack, QueueServiceStub, order, site.ca.read_bytes(), basic_login(USER))
            self.repeat(functools.partial(self.work, name, brokers), 0.2, until=self.drained)

    def report(self, *words):
        with self.lock:
            self.history.add(" ".join(["queue", *words]))

    def produce(self):
        key = f"key{self.sent % KEYS}"
        task, self.sent = data_of(key, self.sent // KEYS + 1), self.sent + 1

        def delivered(error, message):
            if error:
                raise Broken(f"the task {task} failed: {error}")
            self.writes[TOPIC].acknowledge(task)
            # librdkafka has no offset for a batch whose success it infers from that of a later one.
            if message.offset() is not None:
                self.report("published", TOPIC, f"{message.partition()}-{message.offset()}", task)

        self.writes[TOPIC].send(task)
        self.producer.produce(TOPIC, task, key, on_delivery=delivered)
        self.producer.poll(0)

    def work(self, name, brokers):
        request = queue_pb2.ReceiveRequest(queue=QUEUE, receiver=name, max_records=50, max_wait_ms=1000, format=fetch_pb2.FETCH_FORMAT_RECORDS)
        requested_at, settlements, accepted = time.monotonic(), [], {}
        try:
            for leased in brokers.call("Receive", request).leased:
                blocked = set()
                for fetched in leased.records:
                    message = f"{leased.partition}-{fetched.offset}"
                    outcome = self.handle(message, fetched.record, blocked, requested_at)
                    if outcome == queue_pb2.OUTCOME_ACCEPT:
                        accepted[len(settlements)] = message
                    settlements.append(queue_pb2.Settlement(token=leased.token, first_offset=fetched.offset, last_offset=fetched.offset, outcome=outcome))
            if not settlements:
                return
            failures = brokers.call("Settle", queue_pb2.SettleRequest(queue=QUEUE, settlements=settlements)).failures
        except TimeoutError:
            return  # The leases expire.
        for at in accepted.keys() - {failure.settlement for failure in failures}:
            self.confirmed_at[accepted[at]] = time.monotonic()
            self.report("confirmed", GUARANTEES, accepted[at])

    def handle(self, message, record, blocked, requested_at):
        """Returns the outcome. `blocked` has the keys of which an earlier task in this lease was released."""
        key, task = record.key.decode(), record.value.decode()
        if key in blocked:
            return queue_pb2.OUTCOME_RETURN
        # A response can be delayed beyond its lease. Accepting the task must then fail, so it is not confirmed twice.
        if self.confirmed_at.get(message, -math.inf) > requested_at:
            return queue_pb2.OUTCOME_ACCEPT
        is_released = task.endswith(NACK) and task not in self.released
        self.report("nack" if is_released else "ack", GUARANTEES, message, key, task, task)
        if is_released:
            self.released.add(task)
            blocked.add(key)
            return queue_pb2.OUTCOME_RELEASE
        self.handled_at.setdefault(task, time.monotonic())
        if is_poison(task):
            self.writes[DEAD].send(task, attempts=math.inf)
            return queue_pb2.OUTCOME_REJECT
        return queue_pb2.OUTCOME_ACCEPT

    def check(self):
        super().check()
        if problems := self.history.violations + self.history.failures:
            raise Broken(f"the queue: {problems[:10]}")

    def progress(self):
        return {"tasks": len(self.history.published), "accepted tasks": len(self.confirmed_at)}

    def flush(self):
        if self.producer.flush(PATIENCE):
            raise Broken("tasks are still unacknowledged")

    def finish(self):
        """Leaves a backlog, which every copy of the queue must deliver."""
        self.stopping.set()
        self.producing.result()
        self.flush()
        door = self.site.door
        door.wait_until("the queue is drained", lambda: self.check() or door.json("queue", "describe", QUEUE)["lag"] == 0, 1)
        self.drained.set()
        super().finish()
        if missing := self.history.missing(GUARANTEES) or sorted(self.writes[TOPIC].acknowledged_at.keys() - self.handled_at.keys()):
            raise Broken(f"the queue never delivered {len(missing)} tasks, such as {missing[:5]}")
        for task in self.writes[DEAD].attempts:
            self.writes[DEAD].acknowledge(task)
        for _ in range(BACKLOG):
            self.produce()
        self.flush()
