#!/usr/bin/env python3
"""A queue worker written from the .proto files alone, and a demonstration with a slow job, a retry and a dead letter.

usage: queue_worker.py HOST:PORT...      with the generated modules on PYTHONPATH; run.sh does all of it
"""

import sys
import time
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, wait

from caudal.v1 import fetch_pb2, queue_pb2, record_pb2
from caudal.v1.queue_pb2_grpc import QueueServiceStub

from caudal_client import Cluster
from caudal_login import Login

TIMEOUT = 60  # seconds, for the demonstration


def work(cluster: Cluster, queue: str, receiver: str, handle: Callable[[bytes, int], int]) -> None:
    """Waits up to a second for a record. `handle` gets its value and delivery count, and returns the outcome.

    The lease is extended while the handler runs. If it raises an exception, the record is retried.
    """
    request = queue_pb2.ReceiveRequest(
        queue=queue, receiver=receiver, max_records=1, max_wait_ms=1000, format=fetch_pb2.FETCH_FORMAT_RECORDS
    )
    response = cluster.ask(QueueServiceStub, "Receive", request)
    for leased in response.leased:
        with ThreadPoolExecutor(1) as thread:
            job = thread.submit(handle, leased.records[0].record.value, leased.spans[0].delivery_count)
            while wait([job], timeout=response.lease_ms / 1000 / 4).not_done:
                settle(cluster, queue, leased, queue_pb2.OUTCOME_EXTEND)
        if error := job.exception():
            settle(cluster, queue, leased, queue_pb2.OUTCOME_RELEASE, repr(error))
        else:
            settle(cluster, queue, leased, job.result())


def settle(cluster: Cluster, queue: str, leased: queue_pb2.LeasedRecords, outcome: int, reason: str = "") -> None:
    offset = leased.records[0].offset
    settlement = queue_pb2.Settlement(token=leased.token, first_offset=offset, last_offset=offset, outcome=outcome, reason=reason)
    response = cluster.ask(QueueServiceStub, "Settle", queue_pb2.SettleRequest(queue=queue, settlements=[settlement]))
    for failure in response.failures:
        print(f"offset {offset} may be delivered again: {queue_pb2.SettleError.Name(failure.error)}", file=sys.stderr)


def main() -> None:
    cluster = Cluster(*sys.argv[1:], login=Login())
    queue, topic, failed, receiver = (f"{name}-{uuid.uuid4().hex[:8]}" for name in ("jobs", "tasks", "failed", "python"))
    cluster.create(topic)
    cluster.create(failed, configs={"retention.ms": "-1"})
    settings = {"errors.deadletterqueue.topic.name": failed, "backoff.min.ms": "100", "share.record.lock.duration.ms": "2000"}
    cluster.ask(QueueServiceStub, "CreateQueue", queue_pb2.CreateQueueRequest(queue=queue, topics=[topic], settings=settings))
    cluster.produce(topic, 0, [record_pb2.Record(value=value) for value in (b"poison", b"flaky", b"slow")])
    handled = set()

    def handle(value: bytes, delivery_count: int) -> int:
        if value == b"poison":
            return int(queue_pb2.OUTCOME_REJECT)
        if value == b"flaky" and delivery_count == 1:
            raise ConnectionError("the mail server is down")
        if value == b"slow":
            time.sleep(3)  # longer than the lease
        handled.add(value)
        return int(queue_pb2.OUTCOME_ACCEPT)

    deadline = time.monotonic() + TIMEOUT
    while time.monotonic() < deadline:
        work(cluster, queue, receiver, handle)
        totals = cluster.ask(QueueServiceStub, "DescribeQueue", queue_pb2.DescribeQueueRequest(queue=queue)).totals
        if handled == {b"slow", b"flaky"} and (totals.accepted, totals.dead_lettered) == (2, 1):
            print("ok: one slow record accepted, one retried, one dead-lettered")
            return
    sys.exit(f"the queue did not drain: handled {handled}")


if __name__ == "__main__":
    main()
