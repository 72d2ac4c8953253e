"""Creates topics and finds their leaders with Kafka's protocol, so that these rows need no JVM beside the broker."""

import socket
import struct
import time
from collections.abc import Sequence
from typing import Any

from tests.testbed import PATIENCE, Broken

LIST_OFFSETS, METADATA, CREATE_TOPICS, DELETE_TOPICS, INCREMENTAL_ALTER_CONFIGS = 2, 3, 19, 20, 44
TOPIC_RESOURCE, BROKER_RESOURCE, SET_OPERATION = 2, 4, 0
UNKNOWN_TOPIC = 3
LATEST, EARLIEST = -1, -2

# The partitions that each broker leads, by its port.
Leaders = dict[int, list[int]]


class Response:
    def __init__(self, body: bytes) -> None:
        self.body = body
        self.position = 0

    def take(self, layout: str) -> tuple[Any, ...]:
        values = struct.unpack_from(f">{layout}", self.body, self.position)
        self.position += struct.calcsize(f">{layout}")
        return values

    def skip_string(self) -> None:
        self.take(f"{max(0, self.take('h')[0])}x")

    def items(self) -> range:
        return range(self.take("i")[0])


def string(text: str) -> bytes:
    return struct.pack(">h", len(text)) + text.encode()


def call(port: int, api: int, version: int, body: bytes) -> Response:
    request = struct.pack(">hhi", api, version, 1) + string("light") + body
    with socket.create_connection(("127.0.0.1", port), PATIENCE) as connection, connection.makefile("rb") as responses:
        connection.sendall(struct.pack(">i", len(request)) + request)
        response = responses.read(int.from_bytes(responses.read(4)))
    if not response:
        raise Broken(f"the broker closed the connection after a request with API key {api}")
    return Response(response[4:])


def create(port: int, name: str, partitions: int, replicas: int, settings: Sequence[str] = ()) -> Leaders:
    """Returns when every partition's leader serves it. Each setting is `key=value`."""
    topic = string(name) + struct.pack(">ihii", partitions, replicas, 0, len(settings))
    topic += b"".join(string(part) for setting in settings for part in setting.split("=", 1))
    deadline, error = time.monotonic() + 4 * PATIENCE, -1
    while time.monotonic() < deadline:
        # A cluster that has just started may not know all its brokers yet.
        if error:
            response = call(port, CREATE_TOPICS, 2, struct.pack(">i", 1) + topic + struct.pack(">i?", 60_000, False))
            response.take("ii")
            response.skip_string()
            (error,) = response.take("h")
        leaders = {} if error else find_leaders(port, name)
        if sum(map(len, leaders.values())) == partitions and all(serves(leader, name, led) for leader, led in leaders.items()):
            return leaders
        time.sleep(0.1)
    raise Broken(f"topic {name} is not ready; CreateTopics returned error code {error}")


def alter(port: int, name: str, key: str, value: int, kind: int = TOPIC_RESOURCE) -> None:
    change = string(key) + struct.pack(">b", SET_OPERATION) + string(str(value))
    resource = struct.pack(">b", kind) + string(name) + struct.pack(">i", 1) + change
    _throttle, _count, error = call(port, INCREMENTAL_ALTER_CONFIGS, 0, struct.pack(">i", 1) + resource + struct.pack(">?", False)).take("iih")
    if error:
        raise Broken(f"cannot set {key} of {name or 'the cluster'}: error code {error}")


def delete(port: int, name: str) -> None:
    response = call(port, DELETE_TOPICS, 1, struct.pack(">i", 1) + string(name) + struct.pack(">i", 60_000))
    response.take("ii")
    response.skip_string()
    if (error := response.take("h")[0]) not in (0, UNKNOWN_TOPIC):
        raise Broken(f"cannot delete topic {name}: error code {error}")


def find_leaders(port: int, name: str) -> Leaders:
    response, ports = call(port, METADATA, 1, struct.pack(">i", 1) + string(name)), {}
    for _ in response.items():
        (node,) = response.take("i")
        response.skip_string()
        (ports[node],) = response.take("i")
        response.skip_string()
    response.take("iih")
    response.skip_string()
    response.take("?")
    leaders: Leaders = {}
    for _ in response.items():
        _error, partition, leader = response.take("hii")
        for _replicas_and_in_sync in range(2):
            response.take(f"{len(response.items())}i")
        if leader in ports:
            leaders.setdefault(ports[leader], []).append(partition)
    return {leader: sorted(led) for leader, led in leaders.items()}


def serves(port: int, name: str, partitions: list[int]) -> bool:
    return len(offsets(port, name, partitions)) == len(partitions)


def offsets(port: int, name: str, partitions: Sequence[int], which: int = LATEST) -> list[int]:
    """Leaves out the partitions that the broker does not serve."""
    wanted = b"".join(struct.pack(">iq", partition, which) for partition in partitions)
    response = call(port, LIST_OFFSETS, 1, struct.pack(">ii", -1, 1) + string(name) + struct.pack(">i", len(partitions)) + wanted)
    response.take("i")
    response.skip_string()
    results = [response.take("ihqq") for _ in response.items()]
    return [offset for _partition, error, _timestamp, offset in results if not error]
