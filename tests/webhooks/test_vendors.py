"""Under `caudal dev`, the vendors' requests go through a filtered queue to a script."""

import json
import os
import subprocess
from http.client import HTTPConnection

import pytest
from senders import build, new_secret

from tests.testbed import PATIENCE, Remote

SECRETS = {scheme: new_secret() for scheme in ("stripe", "github", "shopify", "standard")}
DATA = {"customer": "José 💳", "cents": 1999}


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    directory = tmp_path_factory.mktemp("secrets")
    command = [os.environ["CAUDAL_BIN"], "dev", "--free-ports", "--json", "--until-stdin-closes", "--topic", "signed:3,events"]
    for scheme, secret in SECRETS.items():
        (directory / scheme).write_text(secret + "\n")
        for setting in (f"scheme={scheme}", f"secrets_file={directory / scheme}", "topic=signed"):
            command += ["--set", f"webhook.{scheme}.{setting}"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as dev:
        yield Remote(command[0], json.loads(dev.stdout.readline())["brokers"][0]["grpc"])


def post(broker, path, requests):
    return [request.send(HTTPConnection(broker.address, timeout=PATIENCE), path)[0] for request in requests]


@pytest.mark.parametrize(
    ("scheme", "wanted", "variant"),
    [
        ("stripe", "invoice.paid", {}),
        ("github", "push", {}),
        ("shopify", "orders/paid", {}),
        ("shopify", "Order", {"prefix": "Shopify"}),
        ("standard", "order.paid", {}),
        ("standard", "user.created", {"prefix": "svix"}),
    ],
)
def test_a_signed_event_reaches_the_script_once(broker, tmp_path, monkeypatch, scheme, wanted, variant):
    # The cases share their endpoints, so each has its own ids.
    queue = wanted.replace("/", "-")
    event = {"vendor": scheme, "id": f"{queue}-1", "type": wanted, "data": DATA, "secret": SECRETS[scheme], **variant}
    repetitions = [event, {**event, "data": {"changed": True}}]
    accepted = [event, *repetitions, {**event, "id": f"{queue}-2", "type": "other"}, {**event, "id": f"{queue}-3", "data": {}, "age": 60}]
    rejected = [{**event, "id": "id-4", "secret": new_secret()}]
    if scheme in ("stripe", "standard"):
        rejected.append({**event, "id": "id-5", "age": 360})
    requests = build(accepted + rejected)
    assert post(broker, f"/v1/webhooks/{scheme}", requests) == [200] * len(accepted) + [401] * len(rejected)

    monkeypatch.chdir(tmp_path)
    condition = f'headers.webhook_endpoint = "{scheme}" AND headers.webhook_type = "{wanted}"'
    broker.must("queue", "create", queue, "--topic", "signed", "--filter", condition)
    broker.must("consume", "--queue", queue, "-n", "2", "--exec", 'tee -a "ran-$CAUDAL_RECORD_KEY"')
    broker.must("consume", "--queue", queue, "-e", "--exec", "touch ran-too-often")
    ran = {file.name: file.read_bytes() for file in tmp_path.glob("ran-*")}
    assert ran == {f"ran-{queue}-1": requests[0].body, f"ran-{queue}-3": requests[4].body}


def test_each_queue_runs_a_repeated_github_form_once(broker, tmp_path, monkeypatch):
    event = {"vendor": "github", "id": "id-1", "type": "issues", "data": {**DATA, "action": "opened"}, "secret": SECRETS["github"], "form": True}
    requests = build([event, event])
    assert post(broker, "/v1/webhooks/github", requests) == [200, 200]

    monkeypatch.chdir(tmp_path)
    for queue in ("mail", "chat"):
        broker.must("queue", "create", queue, "--topic", "signed", "--filter", 'headers.webhook_action = "opened"')
        broker.must("consume", "--queue", queue, "-e", "--exec", 'tee -a "ran-$CAUDAL_RECORD_QUEUE"')
    ran = {file.name: file.read_bytes() for file in tmp_path.glob("ran-*")}
    assert ran == {"ran-mail": requests[0].body, "ran-chat": requests[0].body}


def test_a_cloudevent_reaches_the_script_of_its_type(broker):
    types = ["order.cancelled", "order.paid", "order.cancelled"]
    requests = build([{"vendor": "cloudevents", "id": f"id-{at}", "type": name, "data": {**DATA, "at": at}} for at, name in enumerate(types)])
    assert post(broker, "/v1/topics/events/records", requests) == [200] * 3
    broker.must("queue", "create", "paid", "--topic", "events", "--filter", 'headers.ce_type = "order.paid"')
    assert broker.must("consume", "--queue", "paid", "-e", "--exec", "cat") == requests[1].body
