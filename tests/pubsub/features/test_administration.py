"""Topics and subscriptions as resources, and the status codes of invalid requests."""

import grpc
import pytest
from google.api_core.exceptions import AlreadyExists, InvalidArgument, MethodNotImplemented, NotFound

from tests.testbed import PATIENCE


def test_lists_have_pages_and_show_only_their_project(project):
    topics = [project.topic, project.create_topic("payments"), project.create_topic("returns")]
    project.publisher.create_topic(name=f"{project.path}-other/topics/orders")
    pages = project.publisher.list_topics({"project": project.path, "page_size": 2}).pages
    assert [[topic.name for topic in page.topics] for page in pages] == [topics[:2], topics[2:]]
    subscriptions = [project.subscribe("first"), project.subscribe("second", topic=topics[1])]
    assert [one.name for one in project.subscriber.list_subscriptions({"project": project.path, "page_size": 1})] == subscriptions
    assert list(project.publisher.list_topic_subscriptions(topic=project.topic)) == subscriptions[:1]


def test_an_update_changes_only_the_fields_of_its_mask(project):
    name = project.subscribe(labels={"team": "billing"})
    project.subscriber.update_subscription(subscription={"name": name, "ack_deadline_seconds": 42}, update_mask={"paths": ["ack_deadline_seconds"]})
    subscription = project.subscriber.get_subscription(subscription=name)
    assert (subscription.ack_deadline_seconds, dict(subscription.labels)) == (42, {"team": "billing"})
    project.publisher.update_topic(topic={"name": project.topic, "labels": {"tier": "gold"}}, update_mask={"paths": ["labels"]})
    assert dict(project.publisher.get_topic(topic=project.topic).labels) == {"tier": "gold"}


def test_a_subscription_outlives_its_topic(project):
    name = project.subscribe()
    project.publisher.delete_topic(topic=project.topic)
    project.create_topic("orders")
    assert project.subscriber.get_subscription(subscription=name).topic == "_deleted-topic_"


def test_deleting_a_subscription_stops_its_subscriber(project):
    name = project.subscribe()
    project.publish(b"a")
    future = project.subscriber.subscribe(name, lambda _: project.subscriber.delete_subscription(subscription=name))
    assert isinstance(future.exception(PATIENCE), NotFound)


@pytest.mark.parametrize(
    "error, mentions, call",
    [
        (AlreadyExists, "orders", lambda p: p.create_topic("orders")),
        (AlreadyExists, "billing", lambda p: [p.subscribe(), p.subscribe()]),
        (NotFound, "absent", lambda p: p.publisher.publish(f"{p.path}/topics/absent", b"a").result(PATIENCE)),
        (NotFound, "absent", lambda p: p.subscribe(topic=f"{p.path}/topics/absent")),
        (NotFound, "absent", lambda p: p.subscribe(dead_letter_policy={"dead_letter_topic": f"{p.path}/topics/absent"})),
        (NotFound, "absent", lambda p: p.subscriber.pull(subscription=f"{p.path}/subscriptions/absent", max_messages=1)),
        (NotFound, "absent", lambda p: p.subscriber.seek({"subscription": p.subscribe(), "snapshot": f"{p.path}/snapshots/absent"})),
        (InvalidArgument, "a b", lambda p: p.create_topic("a b")),
        (InvalidArgument, "filter", lambda p: p.subscribe(filter="attributes.region =")),
        (InvalidArgument, "ack_deadline_seconds", lambda p: p.subscribe(ack_deadline_seconds=601)),
        (InvalidArgument, "ack", lambda p: p.subscriber.acknowledge(subscription=p.subscribe(), ack_ids=["invalid"])),
        (InvalidArgument, "kms_key_name", lambda p: p.create_topic("encrypted", kms_key_name="key")),
        (InvalidArgument, "schema_settings", lambda p: p.create_topic("typed", schema_settings={"schema": f"{p.path}/schemas/order"})),
        (InvalidArgument, "bigquery_config", lambda p: p.subscribe(bigquery_config={"table": "shop.sales.orders"})),
        (MethodNotImplemented, None, lambda p: p.publisher.get_iam_policy({"resource": p.topic})),
    ],
)
def test_an_invalid_request_gets_its_status_code(project, error, mentions, call):
    with pytest.raises(error, match=mentions):
        call(project)


@pytest.mark.parametrize(
    "message, compression",
    [
        pytest.param({}, None, id="empty"),
        pytest.param({"attributes": {f"a{number}": "" for number in range(101)}}, None, id="attributes"),
        pytest.param({"data": bytes(11 << 20)}, None, id="oversized"),
        pytest.param({"data": bytes(11 << 20)}, grpc.Compression.Gzip, id="oversized-gzip"),
    ],
)
def test_an_invalid_message_rejects_its_whole_request(project, message, compression):
    with pytest.raises(grpc.RpcError) as failure:
        project.publish_request({"data": b"valid"}, message, compression=compression)
    assert failure.value.code() == grpc.StatusCode.INVALID_ARGUMENT
    assert project.brokers.must("consume", f"{project.id}.orders", "-e") == b""
