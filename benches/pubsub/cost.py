"""Measures what many subscriptions cost on three brokers, and prints lines of JSON. Needs google-cloud-pubsub and ss."""

import argparse
import json
import os
import queue
import re
import statistics
import subprocess
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path

import grpc
from google.pubsub_v1 import PublisherClient, StreamingPullRequest, SubscriberClient

from testbed import PATIENCE, Broken, Broker, Cluster, in_folder, lifeline, offline

TOPIC = "projects/shop/topics/orders"
FILTERED, MESSAGES, MESSAGE_BYTES = 300, 1000, 1000


def connect(broker: Broker) -> tuple[PublisherClient, SubscriberClient]:
    channel = grpc.insecure_channel(broker.address)
    publisher, subscriber = (kind(transport=kind.get_transport_class("grpc")(channel=channel)) for kind in (PublisherClient, SubscriberClient))
    return publisher, subscriber


def subscribe(subscriber: SubscriberClient, numbers: range, **fields: object) -> list[str]:
    """Each subscription selects the messages for its number."""
    requests = [{"name": f"projects/shop/subscriptions/s{number:05}", "topic": TOPIC, "filter": f'attributes.to = "{number}"', **fields} for number in numbers]
    with ThreadPoolExecutor(32) as pool:
        return [created.name for created in pool.map(subscriber.create_subscription, requests)]


def cpu_seconds(brokers: Cluster) -> float:
    threads = [path for broker in brokers.brokers for path in Path(f"/proc/{broker.process.pid}/task").glob("*/schedstat")]
    return sum(int(path.read_text().split()[0]) for path in threads) / 1e9


def bytes_between(brokers: Cluster) -> int:
    """The bytes of the open TCP connections whose ends both belong to these brokers."""
    lines = subprocess.check_output(["ss", "-HOtinp", "state", "established"], text=True).splitlines()
    ends = {tuple(line.split()[2:4]): line for line in lines if any(f"pid={broker.process.pid}," in line for broker in brokers.brokers)}
    return sum(int(count) for pair, line in ends.items() if pair[::-1] in ends for count in re.findall(r"bytes_received:(\d+)", line))


def listing(brokers: Cluster, options: argparse.Namespace) -> dict[str, object]:
    _, subscriber = connect(brokers.brokers[0])
    names: list[str] = []
    medians = {}
    for count in 1000, 10_000:
        names += subscribe(subscriber, range(len(names), count))
        runs = []
        for _ in range(options.runs):
            before = cpu_seconds(brokers)
            if [one.name for one in subscriber.list_subscriptions(project="projects/shop")] != names:
                raise Broken(f"the list of {count} subscriptions is wrong")
            runs.append(cpu_seconds(brokers) - before)
        medians[count] = round(statistics.median(runs), 4)
    return {"cpu_seconds": medians, "ratio": round(medians[10_000] / medians[1000], 1)}


def filters(brokers: Cluster, options: argparse.Namespace) -> dict[str, object]:
    publisher, subscriber = connect(brokers.brokers[0])
    acknowledged: queue.Queue[str] = queue.Queue()

    def receive(name: str) -> None:
        requests: queue.Queue[StreamingPullRequest] = queue.Queue()
        requests.put(StreamingPullRequest(subscription=name, stream_ack_deadline_seconds=600))
        with suppress(grpc.RpcError):
            for response in subscriber.transport.streaming_pull(iter(requests.get, None)):
                subscriber.acknowledge(subscription=name, ack_ids=[one.ack_id for one in response.received_messages])
                for one in response.received_messages:
                    acknowledged.put(one.message.message_id)

    def deliver(count: int, size: int) -> None:
        messages = [{"data": os.urandom(size), "attributes": {"to": str(number % FILTERED)}} for number in range(count)]
        batches = (messages[first : first + options.batch] for first in range(0, count, options.batch))
        published = {one for batch in batches for one in publisher.publish(topic=TOPIC, messages=batch).message_ids}
        if {acknowledged.get(timeout=PATIENCE) for _ in range(count)} != published:
            raise Broken("not every message was delivered once")

    for name in subscribe(subscriber, range(FILTERED)):
        threading.Thread(target=receive, args=[name], daemon=True).start()
    deliver(FILTERED, 1)
    before, began = bytes_between(brokers), time.monotonic()
    deliver(MESSAGES, MESSAGE_BYTES)
    return {"batch": options.batch, "seconds": round(time.monotonic() - began, 1), "bytes_between_brokers": bytes_between(brokers) - before}


def main() -> None:
    measures = {"listing": listing, "filters": filters}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("caudal", type=os.path.abspath)
    parser.add_argument("--only", nargs="+", choices=measures, default=list(measures))
    parser.add_argument("--runs", type=int, default=5, help="of each listing (default: %(default)s)")
    parser.add_argument("--batch", type=int, default=100, help="messages in a publish request (default: %(default)s)")
    options = parser.parse_args()
    offline.isolate()
    for name in options.only:
        with tempfile.TemporaryDirectory() as directory, closing(in_folder(options.caudal, directory, 3)) as brokers:
            brokers.start()
            brokers.wait_until_well()
            brokers.must("topic", "create", "shop.orders", "-p", "1", "-r", "3")
            print(json.dumps({"measure": name, **measures[name](brokers, options)}), flush=True)


if __name__ == "__main__":
    lifeline.main(main)
