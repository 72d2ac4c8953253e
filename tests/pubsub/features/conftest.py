"""One broker for all tests of features, and a project of its own for each test."""

import itertools

import pytest
from google.cloud import pubsub_v1 as pubsub

from tests.testbed import PATIENCE, wait_until
from tests.pubsub.servers import lag, running

PROJECT_NUMBERS = itertools.count(1)


class Project:
    """It has the topic `orders`. Leases last ten minutes, so that none expires unless a test shortens it."""

    def __init__(self, brokers, publisher, subscriber):
        self.brokers, self.publisher, self.subscriber = brokers, publisher, subscriber
        self.id = f"shop{next(PROJECT_NUMBERS)}"
        self.path = f"projects/{self.id}"
        self.topic = self.create_topic("orders")

    def create_topic(self, name, **fields):
        return self.publisher.create_topic({"name": f"{self.path}/topics/{name}", **fields}).name

    def subscribe(self, name="billing", **fields):
        request = {"name": f"{self.path}/subscriptions/{name}", "topic": self.topic, "ack_deadline_seconds": 600, **fields}
        return self.subscriber.create_subscription(request).name

    def publish(self, *values, **options):
        futures = [self.publisher.publish(self.topic, value, **options) for value in values]
        return [future.result(PATIENCE) for future in futures]

    def publish_request(self, *messages, **options):
        """One request, without the client's checks and retries."""
        request = pubsub.types.PublishRequest(topic=self.topic, messages=messages)
        return self.publisher.transport.publish(request, timeout=PATIENCE, **options)

    def poll(self, subscription, count=1000):
        request = {"subscription": subscription, "max_messages": count, "return_immediately": True}
        return list(self.subscriber.pull(request).received_messages)

    def pull(self, subscription, count, ack=False):
        received = []

        def is_complete():
            new = self.poll(subscription, count - len(received))
            if new and ack:
                self.ack(subscription, *new)
            received.extend(new)
            return len(received) >= count

        wait_until(f"{subscription} has delivered {count} messages", is_complete)
        assert len(received) == count
        return received

    def drain(self, subscription):
        """Acknowledges all remaining messages, and returns their data in the order of delivery."""
        values = []

        def is_empty():
            if new := self.poll(subscription):
                self.ack(subscription, *new)
            values.extend(one.message.data for one in new)
            return lag(self.brokers, subscription) == 0

        wait_until(f"{subscription} has no lag", is_empty)
        return values

    def ack(self, subscription, *received):
        self.subscriber.acknowledge(subscription=subscription, ack_ids=[one.ack_id for one in received])

    def set_deadline(self, subscription, seconds, *received):
        self.subscriber.modify_ack_deadline(subscription=subscription, ack_ids=[one.ack_id for one in received], ack_deadline_seconds=seconds)

    def nack(self, subscription, *received):
        self.set_deadline(subscription, 0, *received)


@pytest.fixture(scope="session")
def connection(tmp_path_factory):
    with running(tmp_path_factory.mktemp("features"), 1) as brokers:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("PUBSUB_EMULATOR_HOST", brokers.address)
            publisher = pubsub.PublisherClient(publisher_options=pubsub.types.PublisherOptions(enable_message_ordering=True))
            subscriber = pubsub.SubscriberClient()
        with subscriber:
            yield brokers, publisher, subscriber


@pytest.fixture
def project(connection):
    return Project(*connection)
