"""Payers and clients of one counter, which have only generated stubs and one address. Each is a thread with its own connection.

usage: python3 -m tests.streams.id_clients pay|increment SETTINGS_JSON

SIGTERM stops them once their calls have a known outcome. SIGUSR1 releases the next share of the payments. Unless `is_guarded` is set,
they send neither ids nor conditions.
"""

import itertools
import random
import signal
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc
from caudal.v1 import read_pb2, read_pb2_grpc, stream_pb2, stream_pb2_grpc

from tests.streams.events import Flag, report, settings
from tests.streams.thin_clients import connect, login

PAYERS, INCREMENTERS = 8, 16
CALL_RECORDS_MAX = 100
ACCOUNTS = 1000
COUNTER = b"counter"
TIMEOUT_SECONDS = 4
RETRY_PAUSE_SECONDS = 0.1
IDLE_PAUSE_SECONDS = 0.02
INCREMENT_PAUSE_SECONDS = 0.2
# The share of writes whose first attempt has about as much time as a write takes, so that its retry races with it.
HASTY = 0.15
# The share of calls that repeat earlier records on purpose.
REPEATED = 0.2


class Caller:
    def __init__(self, options: dict[str, Any]) -> None:
        self.options = options
        self.channel = connect(options)
        self.write_seconds = 0.005

    def _call(self, method: Callable[[], Any], request: Any, timeout: float) -> Any:
        """Retries until the outcome is known. Returns None after a conflict."""
        while True:
            try:
                return method()(request, timeout=timeout, metadata=login(self.options))
            except grpc.RpcError as error:
                if error.code() == grpc.StatusCode.ABORTED and b"VERSION_CONFLICT" in dict(error.trailing_metadata())["grpc-status-details-bin"]:
                    return None
                report("failed" if timeout == TIMEOUT_SECONDS else "abandoned", status=error.code().name, details=error.details())
                if timeout < TIMEOUT_SECONDS:
                    timeout = TIMEOUT_SECONDS
                    continue

                # The load balancer keeps the connection to a frozen broker open. It also brings callers back to a restarted one.
                self.channel.close()
                self.channel = connect(self.options)
                time.sleep(RETRY_PAUSE_SECONDS)

    def get(self) -> Any:
        request = read_pb2.GetRequest(topic=self.options["topic"], keys=[COUNTER])
        return self._call(lambda: read_pb2_grpc.ReadServiceStub(self.channel).Get, request, TIMEOUT_SECONDS).results[0].latest

    def publish(self, request: Any, names: list[str]) -> Any:
        """Reports a receipt for each name, or the conflict."""
        timeout = random.uniform(0.2, 1) * self.write_seconds if random.random() < HASTY else TIMEOUT_SECONDS
        begin = time.monotonic()
        response = self._call(lambda: stream_pb2_grpc.StreamServiceStub(self.channel).Publish, request, timeout)
        if response is None:
            report("conflict", names=names)
            return None

        assert response.ids_checked
        self.write_seconds = min(time.monotonic() - begin, TIMEOUT_SECONDS / 2)
        positions = zip(names, response.positions, strict=True)
        report("acknowledged", begin=begin, receipts=[[name, one.partition, one.offset, one.duplicate] for name, one in positions])
        return response


def payment(number: int) -> str:
    """Its id and its value."""
    return f"payment-{number}"


class Payments:
    """Hands out the numbers of the payments that have been released."""

    def __init__(self, options: dict[str, Any]) -> None:
        self.total: int = options["payments"]
        self.shares: int = options["shares"]
        self.released_shares = 0
        self.taken = 0
        self._lock = threading.Lock()
        signal.signal(signal.SIGUSR1, self._release)

    def _release(self, *_: object) -> None:
        self.released_shares += 1

    def take(self, count: int) -> list[int]:
        with self._lock:
            first = self.taken
            self.taken = min(first + count, self.total * self.released_shares // self.shares)
            return list(range(first, self.taken))

    def repeats(self, count: int) -> list[int]:
        """Either recent payments, which another payer may be sending now, or any earlier ones. One can occur twice."""
        first = random.choice([0, max(0, self.taken - PAYERS * CALL_RECORDS_MAX)])
        return random.choices(range(first, self.taken), k=count) if self.taken else []


def pay(caller: Caller, payments: Payments, stopping: Flag) -> None:
    while not stopping.is_set:
        # Small calls are more frequent, so that there are many calls.
        size = round(CALL_RECORDS_MAX ** random.random())
        numbers = payments.repeats(random.randint(1, size)) if random.random() < REPEATED else []
        new = payments.take(size - len(numbers))
        if not new:
            time.sleep(IDLE_PAUSE_SECONDS)
        # Between the shares, only a few repeats are sent.
        if not new and (not numbers or random.random() > REPEATED):
            continue

        numbers += new
        random.shuffle(numbers)
        request = stream_pb2.PublishRequest(topic=caller.options["topic"])
        for number in numbers:
            # Without a key, the id chooses the partition.
            key = f"account-{number % ACCOUNTS}".encode() if number % 4 else None
            request.records.add(key=key, value=payment(number).encode(), id=payment(number) if caller.options["is_guarded"] else None)
        assert caller.publish(request, [payment(number) for number in numbers]), "a write without a condition had a conflict"


def increment(caller: Caller, client: int, stopping: Flag) -> None:
    """A value consists of the new count and the attempt's id."""
    topic = caller.options["topic"]
    for attempt in itertools.takewhile(lambda _: not stopping.is_set, itertools.count()):
        name = f"attempt-{client}-{attempt}"
        latest = caller.get()
        count = int(latest.record.value.split()[0]) if latest.version else 0
        record = {"key": COUNTER, "value": f"{count + 1} {name}".encode()}
        if caller.options["is_guarded"]:
            request = stream_pb2.PublishRequest(conditional={"topic": topic, "records": [record | {"id": name}], "version": latest.version})
        else:
            request = stream_pb2.PublishRequest(topic=topic, records=[record])

        caller.publish(request, [name])
        time.sleep(random.uniform(0, INCREMENT_PAUSE_SECONDS))
        # The outcome must be the same, although the version has changed.
        if random.random() < REPEATED:
            caller.publish(request, [name])


def main() -> None:
    options = settings()
    stopping = Flag(signal.SIGTERM)
    with ThreadPoolExecutor(max(PAYERS, INCREMENTERS)) as pool:
        if sys.argv[1] == "pay":
            payments = Payments(options)
            threads = [pool.submit(pay, Caller(options), payments, stopping) for _ in range(PAYERS)]
        else:
            threads = [pool.submit(increment, Caller(options), client, stopping) for client in range(INCREMENTERS)]
        report("started")

        # Only this thread handles signals.
        while not any(thread.done() for thread in threads):
            time.sleep(0.01)
        stopping.is_set = True
    for thread in threads:
        thread.result()


if __name__ == "__main__":
    main()
