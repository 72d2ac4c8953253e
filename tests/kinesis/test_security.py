"""Access keys from `caudal user key`, as boto3 uses them."""

import datetime
import hmac
import json
from dataclasses import replace
from itertools import islice
from pathlib import Path

import botocore.auth
import pytest
from botocore.exceptions import EventStreamError

from tests.testbed import wait_until
from tests.kinesis.scenario import STREAM, create
from tests.kinesis.sdks import Account, Boto3, Failed


def put(call):
    """The error, or None."""
    try:
        call("PutRecord", StreamName=STREAM, PartitionKey="a", Data="data")
    except Failed as failure:
        return str(failure)
    return None


def subscribe(call, arn, name):
    consumer = call("RegisterStreamConsumer", StreamARN=arn, ConsumerName=name)["Consumer"]["ConsumerARN"]
    [shard] = call("ListShards", StreamName=STREAM)["Shards"]
    return call.client.subscribe_to_shard(ConsumerARN=consumer, ShardId=shard["ShardId"], StartingPosition={"Type": "LATEST"})["EventStream"]


def check_ended(events, why):
    with pytest.raises(EventStreamError, match=why):
        for event in islice(events, 20):
            assert event["SubscribeToShardEvent"]["Records"] == []


def wait_for_audit_event(brokers, kind, user, text):
    def found():
        events = map(json.loads, brokers.run("consume", "__audit", "-e")[1].splitlines())
        return any((event["event"], event["user"], event["listener"]) == (kind, user, "kinesis") and text in event["what"] for event in events)

    wait_until(f"the audit log has {kind} with {text!r}", found)


def test_only_a_current_signature_by_a_known_key_over_tls_is_accepted(start_secured, monkeypatch):
    brokers, account = start_secured(1)
    call = Boto3(account)
    create(call)
    other = Account.create(brokers, "other")
    assert "InvalidSignature" in put(Boto3(replace(account, secret=other.secret)))
    assert "UnrecognizedClient" in put(Boto3(replace(account, key=account.secret)))
    assert "TLS" in put(Boto3(replace(account, ca=None)))
    for minutes, accepted in [(-20, False), (20, False), (-10, True), (10, True)]:
        with monkeypatch.context() as patch:
            now = botocore.auth.get_current_datetime() + datetime.timedelta(minutes=minutes)
            patch.setattr(botocore.auth, "get_current_datetime", lambda now=now: now)
            assert put(call) is None if accepted else "clock" in put(call)

    def alter(request, **_):
        request.body = request.body.replace(b'"a"', b'"b"')

    # Earlier requests on this connection were authenticated.
    call.client.meta.events.register("before-send", alter)
    assert "InvalidSignature" in put(call)
    assert brokers.must("consume", STREAM, "-e").split() == [b"data"] * 2

    wait_for_audit_event(brokers, "login", "billing", account.key)
    for user, why in [("billing", "does not match"), ("", "unknown"), ("billing", "clock")]:
        wait_for_audit_event(brokers, "login-failed", user, why)
    brokers.stop()
    files = [Path(brokers.brokers[0].log), *Path(brokers.brokers[0].data).rglob("*")]
    assert [file for file in files if file.is_file() and account.secret.encode() in file.read_bytes()] == []


def test_failed_logins_and_connections_are_limited(start_secured):
    brokers, account = start_secured(1)
    wrong = Boto3(replace(Account.create(brokers, "other"), secret="wrong"))
    wait_until("failed logins are throttled", lambda: "rate of logins" in put(wrong))
    brokers.must("user", "alter", "billing", "--connection-quota", "1")
    call = Boto3(account)
    create(call)
    assert "connections" in put(Boto3(account))
    assert put(call) is None


def test_a_revocation_ends_requests_and_subscriptions_on_every_broker(start_secured):
    brokers, old = start_secured(3)
    new = Boto3(Account.create(brokers, "new"))
    arn = create(new, shards=1)
    clients = [Boto3(replace(old, address=broker.ready["kinesis"])) for broker in brokers.brokers]
    subscriptions = [subscribe(call, arn, f"reader{number}") for number, call in enumerate(clients)]
    brokers.must("user", "revoke-key", "billing", old.key, "--yes")
    assert put(new) is None
    for call, events in zip(clients, subscriptions):
        assert "UnrecognizedClient" in put(call)
        check_ended(events, "revoked")


def test_an_access_key_lasts_until_its_cluster_key_is_dropped(start_secured):
    brokers, account = start_secured(1)
    # Later releases must derive the same secret.
    assert account.secret == hmac.digest(Path("cluster.key").read_bytes(), f"caudal access key {account.key}".encode(), "sha256")[:20].hex()
    first, second = (digest.removeprefix("sha256:")[:8] for digest in brokers.json("security", "add-key")["authorities"])
    brokers.must("security", "promote-key", second)
    wait_until("the new key signs", lambda: f"{second},{first}".encode() in brokers.run("security", "status")[1])
    new, old = Boto3(Account.create(brokers, "new")), Boto3(account)
    events = subscribe(old, create(old, shards=1), "reader")
    assert [line.split()[-1] for line in brokers.must("user", "keys").decode().splitlines()[-2:]] == [first, second]

    brokers.must("security", "drop-key", first, "--yes")
    wait_until("the old key is dropped", lambda: first.encode() not in brokers.must("security", "status"))
    assert put(new) is None
    assert "UnrecognizedClient" in put(old)
    check_ended(events, "dropped")


def test_a_restored_key_keeps_its_secret(start_secured):
    brokers, account = start_secured(1)
    brokers.must("backup", "create", "backup")
    brokers.must("user", "delete", "billing", "--yes")
    assert "UnrecognizedClient" in put(Boto3(account))
    brokers.must("backup", "restore", "backup", "--yes")
    create(Boto3(account))


def test_plaintext_clients_keep_working_while_a_cluster_is_being_secured(start_secured):
    brokers, account = start_secured(1, "security.require=false")
    create(Boto3(account))
    assert put(Boto3(Account.anonymous(brokers))) is None
    assert "InvalidSignature" in put(Boto3(replace(account, secret="wrong")))
