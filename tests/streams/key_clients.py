"""A writer of counters and readers by key, which have only generated stubs and one address.

usage: python3 -m tests.streams.key_clients write|read|probe SETTINGS_JSON

SIGTERM stops each gracefully. SIGUSR1 pauses a probe, or lets it continue.
"""

import itertools
import random
import signal
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

import grpc
from caudal.v1 import read_pb2, read_pb2_grpc, stream_pb2, stream_pb2_grpc

from tests.streams.events import Flag, report, settings
from tests.streams.thin_clients import connect, login
from tests.testbed import PATIENCE

# Every write has the hot keys. Most cold keys are written only once, so only the index's files find them.
HOT_KEYS = [f"hot-{number}" for number in range(12)]
COLD_KEYS = [f"cold-{number}" for number in range(2000)]
UNWRITTEN_KEYS = [f"unwritten-{number}" for number in range(100)]
TIMEOUT_SECONDS = 4
WRITE_PAUSE_SECONDS = 0.15
READ_PAUSE_SECONDS = 0.04
PROBE_CALLERS = 8

Call = Callable[[Any, dict[str, Any], float], None]


def publish(counters: dict[str, int], channel: Any, options: dict[str, Any], timeout: float) -> None:
    records = [{"key": key.encode(), "value": f"{key}={count}".encode()} for key, count in counters.items()]
    request = stream_pb2.PublishRequest(topic=options["topic"], records=records)
    values = {key: f"{key}={count}" for key, count in counters.items()}
    report("sent", values=values)
    response = stream_pb2_grpc.StreamServiceStub(channel).Publish(request, timeout=timeout, metadata=login(options))
    positions = zip(values.values(), response.positions, strict=True)
    report("acknowledged", positions={value: [position.partition, position.offset] for value, position in positions})


def summary(stored: Any) -> tuple[int, str]:
    return stored.offset, stored.record.value.decode()


def get(keys: list[str], channel: Any, options: dict[str, Any], timeout: float) -> None:
    request = read_pb2.GetRequest(topic=options["topic"], keys=[key.encode() for key in keys])
    begin = time.monotonic()
    response = read_pb2_grpc.ReadServiceStub(channel).Get(request, timeout=timeout, metadata=login(options))
    results = {key: [summary(result.latest)] if result.HasField("latest") else [] for key, result in zip(keys, response.results, strict=True)}
    report("get" if len(keys) == 1 else "get-many", kind="get", begin=begin, results=results)


def read_history(key: str, is_backward: bool, channel: Any, options: dict[str, Any], timeout: float) -> None:
    request = read_pb2.ReadRequest(topic=options["topic"], key=key.encode(), newest_first=is_backward)
    begin = time.monotonic()
    responses = list(read_pb2_grpc.ReadServiceStub(channel).Read(request, timeout=timeout, metadata=login(options)))
    assert responses[-1].caught_up, "the stream ended with OK before it had caught up"
    records = [summary(stored) for response in responses for stored in response.records]
    report("history", kind="backward" if is_backward else "forward", begin=begin, results={key: records})


def writes() -> Iterator[Call]:
    counters = Counter(HOT_KEYS + COLD_KEYS)
    yield partial(publish, dict(counters))
    while True:
        keys = [*HOT_KEYS, random.choice(COLD_KEYS)]
        counters.update(keys)
        yield partial(publish, {key: counters[key] for key in keys})


def reads() -> Iterator[Call]:
    for number in itertools.count():
        yield partial(get, [random.choice(HOT_KEYS)])
        yield partial(get, [random.choice(random.choice([COLD_KEYS, UNWRITTEN_KEYS]))])
        yield partial(get, [*HOT_KEYS, *random.sample(COLD_KEYS, 30), random.choice(UNWRITTEN_KEYS)])
        yield partial(read_history, random.choice(COLD_KEYS if number % 3 else HOT_KEYS), number % 2 == 0)


def attempt(call: Call, channel: Any, options: dict[str, Any], timeout: float) -> Any:
    """Returns the status."""
    try:
        call(channel, options, timeout)
    except grpc.RpcError as error:
        report("failed", status=error.code().name, details=error.details())
        return error.code()
    return grpc.StatusCode.OK


def repeat(calls: Iterator[Call], pause: float, options: dict[str, Any], stopping: Flag) -> None:
    channel = connect(options)
    while not stopping.is_set:
        if attempt(next(calls), channel, options, TIMEOUT_SECONDS) == grpc.StatusCode.DEADLINE_EXCEEDED:
            # The load balancer keeps the connection to a frozen broker open.
            channel.close()
            channel = connect(options)
        time.sleep(pause)


def probe(options: dict[str, Any], stopping: Flag) -> None:
    """Keeps its connection to a frozen broker, which then finds gets waiting when it continues, and receives more at once."""
    paused = Flag(signal.SIGUSR1)
    channel = connect(options)

    def call_repeatedly() -> None:
        while not stopping.is_set:
            if paused.is_set:
                report("paused")
                while paused.is_set:
                    time.sleep(0.01)
                report("continued")
            attempt(partial(get, [random.choice(options["keys"])]), channel, options, PATIENCE)
            time.sleep(0.005)

    with ThreadPoolExecutor(PROBE_CALLERS) as pool:
        callers = [pool.submit(call_repeatedly) for _ in range(PROBE_CALLERS)]
        # Only this thread handles signals.
        while not any(caller.done() for caller in callers):
            time.sleep(0.01)
        stopping.is_set = True
    for caller in callers:
        caller.result()


if __name__ == "__main__":
    ROLES: dict[str, Callable[[dict[str, Any], Flag], None]] = {
        "write": partial(repeat, writes(), WRITE_PAUSE_SECONDS),
        "read": partial(repeat, reads(), READ_PAUSE_SECONDS),
        "probe": probe,
    }
    ROLES[sys.argv[1]](settings(), Flag(signal.SIGTERM))
