"""The REST API, with curl and with the official client's REST transport."""

import base64
import datetime
import json
import os
import subprocess

import pytest
from google.api_core import exceptions
from google.auth.credentials import AnonymousCredentials
from google.oauth2 import service_account
from google.pubsub_v1 import PublisherClient, SubscriberClient

from tests.testbed import PATIENCE, wait_until
from tests.pubsub.servers import running


def connect(url, credentials):
    return [kind(transport="rest", credentials=credentials, client_options={"api_endpoint": url}) for kind in (PublisherClient, SubscriberClient)]


def curl(method, url, body=None, options=()):
    """The status and the JSON of a response."""
    data = [] if body is None else ["-H", "Content-Type: application/json", "--data-binary", "@-"]
    command = ["curl", "-q", "-sS", "-w", "%{http_code}", "-X", method, *data, *options, url]
    out = subprocess.check_output(command, input=json.dumps(body), text=True, timeout=PATIENCE)
    return int(out[-3:]), json.loads(out[:-3])


def test_the_rest_transport_and_grpc_see_the_same(project):
    publisher, subscriber = connect(f"http://{project.brokers.address}", AnonymousCredentials())
    topic, name, snapshot = (f"{project.path}/{kind}/rest" for kind in ("topics", "subscriptions", "snapshots"))
    publisher.create_topic({"name": topic, "message_storage_policy": {"allowed_persistence_regions": ["a", "b"]}})
    updated = publisher.update_topic(topic={"name": topic, "labels": {"tier": ""}}, update_mask={"paths": ["labels"]})
    assert updated == publisher.get_topic(topic=topic) == project.publisher.get_topic(topic=topic)
    assert (dict(updated.labels), updated.message_storage_policy.allowed_persistence_regions) == ({"tier": ""}, ["a", "b"])
    assert [one.name for one in publisher.list_topics({"project": project.path, "page_size": 1})] == [project.topic, topic]

    backoff = {"maximum_backoff": datetime.timedelta(milliseconds=50)}
    subscription = subscriber.create_subscription({"name": name, "topic": topic, "enable_exactly_once_delivery": True, "retry_policy": backoff})
    subscription.ack_deadline_seconds = 600
    subscriber.update_subscription(subscription=subscription, update_mask={"paths": ["ack_deadline_seconds"]})
    subscriber.modify_push_config(subscription=name, push_config={})
    assert subscription == subscriber.get_subscription(subscription=name) == project.subscriber.get_subscription(subscription=name)
    assert list(subscriber.list_subscriptions(project=project.path)) == [subscription]
    assert list(publisher.list_topic_subscriptions(topic=topic)) == [name]

    subscriber.create_snapshot(name=snapshot, subscription=name)
    subscriber.update_snapshot(snapshot={"name": snapshot, "labels": {"a": "b"}}, update_mask={"paths": ["labels"]})
    assert list(subscriber.list_snapshots(project=project.path)) == [project.subscriber.get_snapshot(snapshot=snapshot)]
    assert list(publisher.list_topic_snapshots(topic=topic)) == [subscriber.get_snapshot(snapshot=snapshot).name]

    publisher.publish(topic=topic, messages=[{"data": bytes(range(256)), "attributes": {'é"': "\n"}, "ordering_key": "k"}])
    [first] = project.pull(name, 1)
    assert (first.message.data, dict(first.message.attributes), first.message.ordering_key) == (bytes(range(256)), {'é"': "\n"}, "k")
    for redeliver in (
        lambda: subscriber.modify_ack_deadline(subscription=name, ack_ids=[first.ack_id], ack_deadline_seconds=0),
        lambda: subscriber.seek({"subscription": name, "snapshot": snapshot}),
        lambda: subscriber.seek({"subscription": name, "time": first.message.publish_time}),
    ):
        redeliver()
        [again] = wait_until("a redelivery", lambda: subscriber.pull(subscription=name, max_messages=9).received_messages)
        assert again.message == first.message
        subscriber.acknowledge(subscription=name, ack_ids=[again.ack_id])
    assert project.drain(name) == []
    with pytest.raises(exceptions.BadRequest, match="PERMANENT_FAILURE_INVALID_ACK_ID"):
        subscriber.acknowledge(subscription=name, ack_ids=[first.ack_id])
    with pytest.raises(exceptions.MethodNotImplemented, match="ACLs"):
        publisher.get_iam_policy({"resource": topic})

    for delete, resource in (subscriber.delete_snapshot, {"snapshot": snapshot}), (subscriber.delete_subscription, {"subscription": name}), (publisher.delete_topic, {"topic": topic}):
        delete(resource)
        with pytest.raises(exceptions.NotFound, match="rest"):
            delete(resource)


def test_a_setup_script_uses_curl(project):
    topic, subscription = (f"http://{project.brokers.address}/v1/{project.path}/{kind}/curl" for kind in ("topics", "subscriptions"))
    name = f"{project.path}/topics/curl"
    assert curl("PUT", topic) == (200, {"name": name})
    code, response = curl("PUT", topic)
    assert (code, response["error"]["status"]) == (409, "ALREADY_EXISTS")
    # Terraform sends a short name, null for absent blocks, and the update mask in the query.
    assert curl("PUT", f"{subscription}?alt=json", {"name": "curl", "topic": name, "deadLetterPolicy": None, "ack_deadline_seconds": "600"})[0] == 200
    _, updated = curl("PATCH", f"{subscription}?updateMask=expirationPolicy%2CbigqueryConfig", {"subscription": {"expirationPolicy": {"ttl": "300000.5s"}}})
    assert (updated["expirationPolicy"], updated["ackDeadlineSeconds"], updated["state"]) == ({"ttl": "300000.500s"}, 600, "ACTIVE")
    data = base64.b64encode(bytes(range(256)) * 5000).decode()
    assert curl("POST", f"{topic}:publish", {"messages": [{"data": data}]}) == (200, {"messageIds": ["1"]})
    [received] = wait_until("a message", lambda: curl("POST", f"{subscription}:pull", {"maxMessages": 1})[1].get("receivedMessages"))
    assert received["message"]["data"] == data
    assert curl("POST", f"{subscription}:acknowledge", {"ackIds": [received["ackId"]]}) == (200, {})


def test_rest_needs_the_same_logins_and_permissions(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", "ca.pem")
    subprocess.run([os.environ["CAUDAL_BIN"], "security", "init"], check=True, capture_output=True)
    with running(tmp_path, 1) as brokers:
        (tmp_path / "ca.pem").write_bytes(brokers.must("security", "authority", "--pem"))
        brokers.must("user", "create", "billing", "--no-password")
        brokers.must("access", "allow", "billing", "all", "shop.*")
        brokers.must("user", "key", "billing", "--for", "pubsub", "--file", "key.json")
        publisher, _ = connect(f"https://{brokers.address}", service_account.Credentials.from_service_account_file("key.json"))
        topic = publisher.create_topic(name="projects/shop/topics/orders").name
        with pytest.raises(exceptions.Forbidden, match="billing"):
            publisher.create_topic(name="projects/bank/topics/orders")
        token, url = publisher.transport._credentials.token, f"{brokers.address}/v1/{topic}"
        login = ["-H", f"Authorization: Bearer {token}"]
        assert curl("GET", f"http://{url}", options=login)[0] == 401
        for version in "--http1.1", "--http2":
            cases = [login, [], ["-H", "Authorization: Bearer wrong"], [*login, "-H", "Origin: https://site.example"]]
            assert [curl("GET", f"https://{url}", options=[version, "--cacert", "ca.pem", *case])[0] for case in cases] == [200, 401, 401, 403]
