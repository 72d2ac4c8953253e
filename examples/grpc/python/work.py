"""Works on a queue, one job at a time, until SIGTERM or Ctrl-C."""

import logging
import signal
import threading
import uuid
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator, Iterable
from concurrent.futures import ThreadPoolExecutor, wait

import grpc
from caudal.v1 import fetch_pb2, queue_pb2, queue_pb2_grpc, record_pb2

from broker import connect
from retry import FINAL, Backoff

RECEIVE = queue_pb2.ReceiveRequest(
    queue="couriers", receiver=f"courier-{uuid.uuid4()}", max_records=1, max_wait_ms=1000, format=fetch_pb2.FETCH_FORMAT_RECORDS
)
stopping = threading.Event()


def handle(record: record_pb2.Record) -> None:
    print(record.key.decode(), record.value.decode(), flush=True)


def run_handler(handler: Callable[[record_pb2.Record], object], record: record_pb2.Record) -> None:
    """Calling a coroutine function or a generator function runs none of its code, so that must not count as success."""
    if isinstance(handler(record), Awaitable | Generator | AsyncGenerator):
        raise TypeError("handle must be an ordinary function: call async code with asyncio.run")


def settlement(leased: queue_pb2.LeasedRecords, outcome: int, reason: str = "") -> queue_pb2.Settlement:
    offset = leased.records[0].offset
    return queue_pb2.Settlement(token=leased.token, first_offset=offset, last_offset=offset, outcome=outcome, reason=reason)


def report(failures: Iterable[queue_pb2.SettleFailure]) -> None:
    for failure in failures:
        logging.warning("the job may run again: %s", queue_pb2.SettleError.Name(failure.error))


def settle(stub: queue_pb2_grpc.QueueServiceStub, settlements: list[queue_pb2.Settlement]) -> list[queue_pb2.Settlement]:
    """Returns the settlements if the call fails."""
    try:
        if settlements:
            report(stub.Settle(queue_pb2.SettleRequest(queue=RECEIVE.queue, settlements=settlements), timeout=30).failures)
    except grpc.RpcError as error:
        logging.warning("the job may run again: %s", error.details())
        return settlements
    return []


def run(stub: queue_pb2_grpc.QueueServiceStub, leased: queue_pb2.LeasedRecords, lease_ms: int) -> queue_pb2.Settlement:
    """Extends the lease while the job runs, and returns its outcome. A job that raises an exception is retried."""
    with ThreadPoolExecutor(1) as thread:
        job = thread.submit(run_handler, handle, leased.records[0].record)
        while wait([job], timeout=lease_ms / 1000 / 3).not_done:
            settle(stub, [settlement(leased, queue_pb2.OUTCOME_EXTEND)])

    if error := job.exception():
        logging.warning("the job failed: %r", error)
        return settlement(leased, queue_pb2.OUTCOME_RELEASE, repr(error))
    return settlement(leased, queue_pb2.OUTCOME_ACCEPT)


for number in (signal.SIGTERM, signal.SIGINT):
    signal.signal(number, lambda *_: stopping.set())
with connect() as channel:
    queues = queue_pb2_grpc.QueueServiceStub(channel)
    backoff = Backoff()
    outcomes: list[queue_pb2.Settlement] = []
    while not stopping.is_set():
        # The last job's outcome travels with the request for the next job, which then does not wait.
        request = queue_pb2.ReceiveRequest(settlements=outcomes)
        request.MergeFrom(RECEIVE)
        try:
            received = queues.Receive(request, timeout=30)
        except grpc.RpcError as error:
            outcomes = settle(queues, outcomes)
            if error.code() in FINAL:
                raise SystemExit(f"{error.code().name}: {error.details()}") from None
            logging.warning("reconnecting: %s: %s", error.code().name, error.details())
            backoff.wait()
            continue
        report(received.failures)
        outcomes = [run(queues, lease, received.lease_ms) for lease in received.leased]
    settle(queues, outcomes)
