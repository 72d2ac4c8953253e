"""The driver of the Python client: see programs.py."""

import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from google.api_core import exceptions, retry
from google.cloud import pubsub_v1 as pubsub
from google.cloud.pubsub_v1.subscriber.scheduler import ThreadScheduler

NAME, ENDPOINT = sys.argv[1:]
# Shorter than the defaults, with which a kill can delay a message by a minute.
LEASES = pubsub.types.FlowControl(min_duration_per_lease_extension=10, max_duration_per_lease_extension=10)
HELD_SECONDS = 5
RETRY = retry.Retry(retry.if_exception_type(exceptions.ServiceUnavailable, exceptions.Unknown, exceptions.Cancelled), initial=0.1, maximum=1)

options = {"api_endpoint": ENDPOINT}
publisher = pubsub.PublisherClient(publisher_options=pubsub.types.PublisherOptions(enable_message_ordering=True, retry=RETRY), client_options=options)
subscriber = pubsub.SubscriberClient(client_options=options)


def report(*words):
    os.write(1, f"{NAME} {' '.join(words)}\n".encode())


def topic(name):
    report("created", publisher.create_topic(name=name).name)


def subscription(name, topic):
    guarantees = {"enable_message_ordering": "ordered" in name, "enable_exactly_once_delivery": "once" in name}
    report("created", subscriber.create_subscription({"name": name, "topic": topic, **guarantees}).name)


def publish(name, key, data):
    def done(future):
        if future.exception():
            report("failed", name, repr(future.exception()))
        else:
            report("published", name, future.result(), data)

    publisher.publish(name, data.encode(), ordering_key=key, copy=data).add_done_callback(done)


def subscribe(name):
    nacked = set()

    def receive(message):
        data = message.data.decode()
        fields = name, message.message_id, message.ordering_key, data, message.attributes.get("copy", "")
        # While its broker is down, the library keeps the later messages of a key, and runs their callbacks even after their leases.
        if time.time() - message._received_timestamp > HELD_SECONDS:
            report("held", *fields[:2])
        if data.endswith("!") and data not in nacked:
            nacked.add(data)
            report("nack", *fields)
            message.nack()
        else:
            report("ack", *fields)
            message.ack_with_response().add_done_callback(lambda future: future.exception() or report("confirmed", *fields[:2]))

    # After it drops an expired lease, the library runs two callbacks of an ordering key at once. One thread keeps the broker's order.
    scheduler = ThreadScheduler(ThreadPoolExecutor(1))
    subscriber.subscribe(name, receive, LEASES, scheduler).add_done_callback(lambda future: report("failed", name, repr(future.exception())))


COMMANDS = {command.__name__: command for command in (topic, subscription, publish, subscribe)}
for line in sys.stdin:
    command, *arguments = line.split()
    try:
        COMMANDS[command](*arguments)
    except exceptions.GoogleAPIError as error:
        report("failed", arguments[0], repr(error))
