"""Consumes in a group until SIGTERM or Ctrl-C."""

import contextlib
import logging
import queue
import signal
import threading
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator, Iterator

import grpc
from caudal.v1 import record_pb2, stream_pb2, stream_pb2_grpc

from broker import connect
from retry import FINAL, Backoff

OPEN = stream_pb2.ConsumeOpen(group_id="tracking", topics=["shipments"], client_id="tracker")
stopping = threading.Event()


def handle(record: record_pb2.Record) -> None:
    print(record.key.decode(), record.value.decode(), flush=True)


def run_handler(handler: Callable[[record_pb2.Record], object], record: record_pb2.Record) -> None:
    """Calling a coroutine function or a generator function runs none of its code, so that must not count as success."""
    if isinstance(handler(record), Awaitable | Generator | AsyncGenerator):
        raise TypeError("handle must be an ordinary function: call async code with asyncio.run")


def newest(requests: queue.SimpleQueue[stream_pb2.ConsumeRequest | None]) -> Iterator[stream_pb2.ConsumeRequest]:
    """Sends only the last waiting acknowledgement, which covers the others. A message costs Python more than a record."""
    yield stream_pb2.ConsumeRequest(open=OPEN)
    while True:
        try:
            waiting = [requests.get(timeout=1)]
        except queue.Empty:  # Some proxies report the end of a stream only after the client's next message.
            waiting = [stream_pb2.ConsumeRequest(done=0)]
        while not requests.empty():
            waiting.append(requests.get())
        yield from [request for request in waiting if request is not None][-1:]
        if waiting[-1] is None:
            return


def consume(stub: stream_pb2_grpc.StreamServiceStub) -> grpc.Call:
    """Handles the records of one stream, and returns the call when it has ended."""
    requests: queue.SimpleQueue[stream_pb2.ConsumeRequest | None] = queue.SimpleQueue()
    responses: queue.SimpleQueue[stream_pb2.ConsumeResponse | None] = queue.SimpleQueue()
    call = stub.Consume(newest(requests))

    def read_ahead() -> None:  # The status arrives behind the records.
        with contextlib.suppress(grpc.RpcError):
            for response in call:
                responses.put(response)
        responses.put(None)

    reader = threading.Thread(target=read_ahead)
    reader.start()
    try:
        while not stopping.is_set() and (response := responses.get()) is not None:
            for consumed in response.records:
                if stopping.is_set() or not call.is_active():
                    return call
                run_handler(handle, consumed.record)
                requests.put(stream_pb2.ConsumeRequest(done=consumed.sequence))
        return call
    finally:
        requests.put(None)  # Closes the request stream: the broker commits and leaves the group.
        reader.join()


for number in (signal.SIGTERM, signal.SIGINT):
    signal.signal(number, lambda *_: stopping.set())
with connect() as channel:
    backoff = Backoff()
    while not stopping.is_set():
        ended = consume(stream_pb2_grpc.StreamServiceStub(channel))
        if ended.code() in FINAL:
            raise SystemExit(f"{ended.code().name}: {ended.details()}")
        if ended.code() != grpc.StatusCode.OK:
            logging.warning("reconnecting: %s: %s", ended.code().name, ended.details())
            backoff.wait()
