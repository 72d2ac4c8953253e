"""What a subscription delivers, and when it delivers again."""

import datetime
import threading
import time

import grpc
import pytest
from google.api_core import exceptions
from google.cloud.pubsub_v1 import types

from tests.testbed import PATIENCE

pytestmark = pytest.mark.filterwarnings("ignore:The return_immediately flag")


def test_each_subscription_gets_what_is_published_after_its_creation(project):
    early = project.subscribe("early")
    project.publish(b"before")
    late = project.subscribe("late")
    [message_id] = project.publish(bytes(range(256)), ordering_key="clé", colour="grün", empty="")
    [received] = project.subscriber.pull(subscription=late, max_messages=10).received_messages or project.pull(late, 1)
    message = received.message
    assert (message.message_id, message.data, message.ordering_key) == (message_id, bytes(range(256)), "clé")
    assert dict(message.attributes) == {"colour": "grün", "empty": ""}
    assert received.delivery_attempt == 0
    assert sorted(project.drain(early)) == [message.data, b"before"]


def test_records_of_other_producers_are_delivered(project):
    subscription = project.subscribe()
    project.brokers.must("produce", f"{project.id}.orders", stdin=b"one\ntwo\n")
    assert sorted(project.drain(subscription)) == [b"one", b"two"]


def test_a_backlog_above_the_response_limit_of_the_client_is_delivered(project):
    subscription, values = project.subscribe(), [bytes([number]) * 2_000_000 for number in range(3)]
    project.publish_request(*({"data": value} for value in values))
    assert sorted(project.drain(subscription)) == values


def test_a_request_may_be_compressed(project):
    subscription = project.subscribe()
    project.publish_request({"data": b"text " * 10_000}, compression=grpc.Compression.Gzip)
    assert project.drain(subscription) == [b"text " * 10_000]


@pytest.mark.parametrize(
    "expression, expected",
    [
        ('attributes.region = "eu-west"', b"a"),
        ('attributes.region != "eu-west"', b"bcd"),
        ("NOT attributes:region", b"d"),
        ('hasPrefix(attributes.region, "eu") AND (attributes:urgent OR attributes.region = "us")', b"b"),
    ],
)
def test_a_filter_selects_by_attributes(project, expression, expected):
    subscription = project.subscribe(filter=expression)
    messages = {b"a": {"region": "eu-west"}, b"b": {"region": "eu-north", "urgent": ""}, b"c": {"region": "us"}, b"d": {}}
    project.publish_request(*({"data": data, "attributes": attributes} for data, attributes in messages.items()))
    assert b"".join(sorted(project.drain(subscription))) == expected


def test_a_retry_policy_delays_a_nacked_message(project):
    policies = {f"after{seconds}": {"minimum_backoff": {"seconds": seconds}, "maximum_backoff": {"seconds": 600}} for seconds in (600, 1)}
    slow, quick = (project.subscribe(name, retry_policy=policy) for name, policy in policies.items())
    project.publish(b"nacked")
    for subscription in slow, quick:
        project.nack(subscription, *project.pull(subscription, 1))
    assert project.drain(quick) == [b"nacked"]
    project.publish(b"later")
    assert project.pull(slow, 1)[0].message.data == b"later"
    assert project.poll(slow) == []


def test_the_last_attempt_moves_a_message_to_the_dead_letter_topic(project):
    topic = project.create_topic("dead")
    letters = project.subscribe("letters", topic=topic)
    subscription = project.subscribe(dead_letter_policy={"dead_letter_topic": topic, "max_delivery_attempts": 5})
    project.publish(b"poison", colour="red")
    for attempt in range(1, 6):
        [received] = project.pull(subscription, 1)
        assert received.delivery_attempt == attempt
        project.nack(subscription, received)
    letter = project.pull(letters, 1)[0].message
    assert (letter.data, letter.attributes["colour"]) == (b"poison", "red")
    source = [letter.attributes[f"CloudPubSubDeadLetterSource{name}"] for name in ("DeliveryCount", "Subscription", "SubscriptionProject")]
    assert source == ["5", "billing", project.id]
    assert project.drain(subscription) == []


def test_a_nack_redelivers_the_later_messages_of_its_key(project):
    subscription = project.subscribe(enable_message_ordering=True)
    project.publish_request(*({"data": data, "ordering_key": "key"} for data in (b"1", b"2", b"3")))
    first, second, third = project.pull(subscription, 3)
    project.ack(subscription, first, third)
    project.nack(subscription, second)
    assert project.drain(subscription) == [b"2", b"3"]


def test_exactly_once_rejects_only_the_ack_id_that_has_expired(project):
    subscription = project.subscribe(enable_exactly_once_delivery=True)
    project.publish(b"a", b"b")
    expired, held = project.pull(subscription, 2)
    project.set_deadline(subscription, 1, expired)
    [again] = project.pull(subscription, 1)
    assert again.message.message_id == expired.message.message_id
    with pytest.raises(exceptions.InvalidArgument) as failure:
        project.ack(subscription, expired, held)
    assert dict(failure.value.metadata) == {expired.ack_id: "PERMANENT_FAILURE_INVALID_ACK_ID"}
    for _ in range(2):
        project.ack(subscription, again)
    assert project.drain(subscription) == []


def test_the_error_for_many_stale_ack_ids_fits_the_metadata_limit_of_the_client(project):
    """The library's subscriber reports success if it cannot read the details."""
    subscription = project.subscribe(enable_exactly_once_delivery=True)
    project.publish_request(*[{"data": b"a"}] * 200)
    received = project.pull(subscription, 200)
    project.nack(subscription, *received)
    with pytest.raises(exceptions.InvalidArgument) as failure:
        project.ack(subscription, *received)
    assert set(failure.value.metadata.values()) == {"PERMANENT_FAILURE_INVALID_ACK_ID"}


def test_without_exactly_once_a_late_acknowledgement_counts(project):
    subscription = project.subscribe()
    project.publish(b"a")
    [first] = project.pull(subscription, 1)
    project.nack(subscription, first)
    project.pull(subscription, 1)
    project.ack(subscription, first)
    assert project.drain(subscription) == []


@pytest.mark.parametrize("limit", [{"max_outstanding_messages": 1}, {"max_outstanding_bytes": 500}])
def test_a_stream_pauses_at_its_limit_until_an_acknowledgement(project, limit):
    """It uses a bare stream, because the library's subscriber would enforce the limit itself."""
    subscription, finished = project.subscribe(), threading.Event()
    project.publish(*[bytes(1000)] * 10)

    def requests():
        yield types.StreamingPullRequest(subscription=subscription, stream_ack_deadline_seconds=600, **limit)
        finished.wait(PATIENCE)

    stream = project.subscriber.streaming_pull(requests(), timeout=PATIENCE)
    deliveries = (response.received_messages for response in stream if response.received_messages)
    try:
        [first] = next(deliveries)
        project.pull(subscription, 9, ack=True)
        project.publish(b"last")
        project.ack(subscription, first)
        assert [one.message.data for one in next(deliveries)] == [b"last"]
    finally:
        finished.set()
        stream.cancel()


def test_a_snapshot_restores_the_unacknowledged_messages(project):
    subscription, snapshot = project.subscribe(), f"{project.path}/snapshots/before"
    project.publish(b"a", b"b", b"c", b"d")
    received = {one.message.data: one for one in project.pull(subscription, 4)}
    project.ack(subscription, received[b"a"], received[b"c"])
    assert project.subscriber.create_snapshot(name=snapshot, subscription=subscription).topic == project.topic
    project.ack(subscription, received[b"b"], received[b"d"])
    project.publish(b"e")
    assert project.drain(subscription) == [b"e"]
    for target in subscription, project.subscribe("other"):
        project.subscriber.seek({"subscription": target, "snapshot": snapshot})
        assert sorted(project.drain(target)) == [b"b", b"d", b"e"]
    assert list(project.publisher.list_topic_snapshots(topic=project.topic)) == [snapshot]
    project.subscriber.delete_snapshot(snapshot=snapshot)
    assert list(project.subscriber.list_snapshots(project=project.path)) == []


def test_a_seek_to_a_time_replays_or_skips(project):
    subscription = project.subscribe(retain_acked_messages=True)
    for value in b"a", b"b", b"c":
        project.publish(value)
        # Publish times have a resolution of one millisecond.
        time.sleep(0.01)
    times = {one.message.data: one.message.publish_time for one in project.pull(subscription, 3, ack=True)}
    project.subscriber.seek({"subscription": subscription, "time": times[b"b"]})
    assert sorted(project.drain(subscription)) == [b"b", b"c"]
    project.publish(b"skipped")
    project.subscriber.seek({"subscription": subscription, "time": times[b"c"] + datetime.timedelta(hours=1)})
    assert project.drain(subscription) == []
