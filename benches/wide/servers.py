"""The servers that the rows of a module share, and their topics."""

import http.client
from contextlib import closing
from functools import cache
from pathlib import Path

from benches.compare.servers import Nats
from benches.figures.measurements.brokers import Cluster
from tests.testbed import PATIENCE, Broken, Door

from .lab import Lab
from .orders import SCHEMAS, orders

# At the small size.
RECORDS = 100_000


@cache
def broker(lab: Lab) -> Cluster:
    return lab.cluster()


@cache
def file_with(lab: Lab, content: bytes) -> Path:
    return lab.file(content)


@cache
def nats(lab: Lab, is_synced: bool) -> Nats:
    directory = lab.path("nats")
    directory.mkdir()
    return lab.enter_context(closing(Nats(directory, 1, lab.options.nats, is_synced)))


def nats_address(server: Nats) -> str:
    return f"127.0.0.1:{server.ports[0]}"


def new_topic(lab: Lab, cluster: Cluster, *settings: str, partitions: int = 1, schema: str = "") -> str:
    name = lab.name("topic")
    if schema:
        cluster.must("schema", "register", f"{name}-value", "-", "--type", schema, stdin=SCHEMAS[schema].encode())
    cluster.must("topic", "create", name, "-p", str(partitions), *(f"--config={setting}" for setting in settings))
    return name


def stored(cluster: Door, *topics: str) -> int:
    """The sum of the topics' end offsets."""
    return sum(partition["high_watermark"] for topic in cluster.json("topic", "describe", *topics)["topics"] for partition in topic["partitions"])


def all_orders(lab: Lab) -> bytes:
    return orders(lab.size.of(RECORDS))


def topic_with_orders(lab: Lab, cluster: Cluster, codec: str = "none", schema: str = "") -> str:
    return _topic_with_orders(lab, cluster, codec, schema)


@cache
def _topic_with_orders(lab: Lab, cluster: Cluster, codec: str, schema: str) -> str:
    """`cache` would tell an omitted argument from its default."""
    topic = new_topic(lab, cluster, schema=schema)
    cluster.must("produce", topic, "-z", codec, *(["--encode"] if schema else []), stdin=all_orders(lab))
    return topic


def command(cluster: Door, *arguments: object) -> list[object]:
    return [cluster.binary, "--brokers", cluster.address, *arguments]


def request(address: str, path: str, body: str | None = None, headers: dict[str, str] | None = None) -> str:
    """The response to a POST if there is a body, and otherwise to a GET."""
    with closing(http.client.HTTPConnection(address, timeout=PATIENCE)) as connection:
        connection.request("POST" if body else "GET", path, body, headers or {})
        response = connection.getresponse()
        text = response.read().decode()
    if response.status != 200:
        raise Broken(f"{path} has status {response.status}: {text:.300}")
    return text


def kinesis_headers(action: str) -> dict[str, str]:
    return {"Content-Type": "application/x-amz-json-1.1", "X-Amz-Target": f"Kinesis_20131202.{action}"}


def restart(cluster: Cluster) -> None:
    """It empties the brokers' own caches."""
    cluster.stop()
    cluster.start()
    cluster.wait_until_well()
