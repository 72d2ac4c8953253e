"""What a listing moves between brokers."""

import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import grpc
from google.api_core.exceptions import AlreadyExists
from google.pubsub_v1 import PublisherClient, SubscriberClient

from tests.pubsub.servers import running

TOPIC = "projects/shop/topics/orders"


def connect(broker):
    channel = grpc.insecure_channel(broker.address)
    publisher, subscriber = (kind(transport=kind.get_transport_class("grpc")(channel=channel)) for kind in (PublisherClient, SubscriberClient))
    return publisher, subscriber


def subscribe(subscriber, numbers, **fields):
    """Each subscription selects the messages for its number."""
    requests = [{"name": f"projects/shop/subscriptions/s{number:05}", "topic": TOPIC, "filter": f'attributes.to = "{number}"', **fields} for number in numbers]

    def create(request):
        # The client retries after UNAVAILABLE, which a busy broker can return for a request that has taken effect.
        with suppress(AlreadyExists):
            subscriber.create_subscription(request)
        return request["name"]

    with ThreadPoolExecutor(32) as pool:
        return list(pool.map(create, requests))


def bytes_between(brokers):
    """The bytes of the open TCP connections whose ends both belong to these brokers."""
    lines = subprocess.check_output(["ss", "-HOtinp", "state", "established"], text=True).splitlines()
    ends = {tuple(line.split()[2:4]): line for line in lines if any(f"pid={broker.process.pid}," in line for broker in brokers.brokers)}
    return sum(int(count) for pair, line in ends.items() if pair[::-1] in ends for count in re.findall(r"bytes_received:(\d+)", line))


def test_a_page_does_not_read_all_subscriptions(tmp_path):
    with running(tmp_path, 3) as brokers:
        publisher, subscriber = connect(brokers.brokers[0])
        publisher.create_topic(name=TOPIC)
        # The labels of all subscriptions have 5 MB.
        names = subscribe(subscriber, range(640), labels={f"k{number:062}": "v" * 63 for number in range(64)})
        before = bytes_between(brokers)
        assert [one.name for one in subscriber.list_subscriptions({"project": "projects/shop", "page_size": 32})] == names
        assert bytes_between(brokers) - before < 20_000_000
