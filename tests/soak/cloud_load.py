"""The official Python clients of Pub/Sub and Kinesis, each on a tiered topic."""

import math
import threading
from dataclasses import replace

from tests.testbed import Broken, Remote
from tests.kinesis import scenario
from tests.kinesis.sdks import Account, Boto3, Failed
from tests.pubsub.history import data_of
from tests.pubsub.programs import KEYS_PER_DRIVER, Drivers
from tests.soak.load_balancer import load_balancer
from tests.soak.site import USER
from tests.soak.workload import Workload, Writes

TOPIC, SUBSCRIPTION = "projects/shop/topics/events", "projects/shop/subscriptions/ordered-once"
NATIVE_TOPIC = "shop.events"


class PubsubLoad(Workload):
    """The client knows one endpoint: a load balancer. It leaves a broker that half works only if that broker closes its connection."""

    def __init__(self, site):
        super().__init__(site)
        self.writes[NATIVE_TOPIC], self.seen, self.lock = Writes(), set(), threading.Lock()
        site.create_tiered(NATIVE_TOPIC, 2)
        key = str(site.directory / "pubsub.json")
        site.door.must("user", "key", USER, "--for", "pubsub", "--file", key)
        self.drivers = site.stack.enter_context(Drivers("python", site.directory))
        endpoint = Remote(site.binary, site.stack.enter_context(load_balancer(site)))
        self.driver = self.drivers.start(endpoint, {"GOOGLE_APPLICATION_CREDENTIALS": key, "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH": str(site.ca)})
        self.driver.send("subscription", SUBSCRIPTION, TOPIC)
        self.driver.send("subscribe", SUBSCRIPTION)
        self.repeat(self.publish, 1)

    def publish(self):
        number = self.driver.sent // KEYS_PER_DRIVER + 1
        for key in range(KEYS_PER_DRIVER):
            # The library does not report its retries, each of which may be stored.
            self.writes[NATIVE_TOPIC].send(data_of(f"{self.driver.name}-{key}", number), attempts=math.inf)
        self.driver.publish(TOPIC, KEYS_PER_DRIVER)
        self.read_events()

    def read_events(self):
        with self.lock:
            self.drivers.check()
            history = self.drivers.history
            for message in history.published - self.seen:
                self.seen.add(message)
                self.writes[NATIVE_TOPIC].acknowledge(history.data[message])

    def progress(self):
        return {"published messages": len(self.seen), "acknowledged messages": len(self.drivers.history.confirmed[SUBSCRIPTION])}

    def finish(self):
        super().finish()

        def is_drained():
            self.read_events()
            return len(self.seen) == self.driver.sent and not self.drivers.history.missing(SUBSCRIPTION)

        self.site.door.wait_until("the subscriber has acknowledged every message", is_drained, 1)
        self.driver.process.kill()


class KinesisLoad(Workload):
    """After a failure, the client continues at the next host, as it would behind a load balancer."""

    def __init__(self, site):
        super().__init__(site)
        self.writes[scenario.STREAM] = Writes()
        site.create_tiered(scenario.STREAM, 2)
        account = Account.create(site.cluster, "kinesis.credentials")
        self.endpoints = [Boto3(replace(account, address=address)) for address in site.addresses("kinesis").split(",")]
        self.at = 1
        self.writer, self.reader = scenario.Writer(self.call), scenario.Reader(self.call)
        self.repeat(self.writer.write_round, 1)
        self.repeat(self.poll, 1)

    def call(self, operation, **request):
        return self.site.door.wait_until(f"{operation} succeeds", lambda: self.attempt(operation, request))

    def attempt(self, operation, request):
        """The response, or None after an error that clients retry."""
        writes, at = self.writes[scenario.STREAM], self.at
        values = [record["Data"] for record in request.get("Records", [])]
        for value in values:
            writes.send(value)
        try:
            response = self.endpoints[at](operation, **request)
        except Failed as failure:
            if not failure.retriable:
                raise
            self.at = (at + 1) % len(self.endpoints)
            return None
        for value, result in zip(values, response.get("Records", [])):
            if not result.get("ErrorCode"):
                writes.acknowledge(value)
        return response

    def poll(self):
        return self.reader.poll().rounds()

    def progress(self):
        return {"Kinesis rounds written": self.writer.rounds, "Kinesis rounds read": self.reader.ledger.rounds()}

    def finish(self):
        super().finish()
        self.site.door.wait_until("the Kinesis reader has every record", lambda: self.poll() == self.writer.rounds)
        if wrong := self.writer.acknowledged.items() - self.reader.received.items():
            raise Broken(f"{len(wrong)} Kinesis records were not read with the sequence numbers of their puts, such as {wrong.pop()}")
