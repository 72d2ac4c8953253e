#!/usr/bin/env python3
"""A queue worker written from the .proto files alone, and a demonstration with a retry and a dead letter.

usage: queue_worker.py HOST:PORT...      with the generated modules on PYTHONPATH; run.sh does all of it
"""

import sys
import time
import uuid
from collections.abc import Callable

from caudal.v1 import fetch_pb2, queue_pb2, record_pb2
from caudal.v1.queue_pb2_grpc import QueueServiceStub

from caudal_client import Cluster
from caudal_login import Login

TIMEOUT = 60  # seconds, for the demonstration


def work(cluster: Cluster, queue: str, receiver: str, handle: Callable[[bytes, int], int]) -> None:
    """Waits up to a second for a record. `handle` gets its value and delivery count, and returns the outcome.

    The handler must finish within the queue's lease. For longer work, set lease_ms or send OUTCOME_EXTEND.
    """
    request = queue_pb2.ReceiveRequest(
        queue=queue, receiver=receiver, max_records=1, max_wait_ms=1000, format=fetch_pb2.FETCH_FORMAT_RECORDS
    )
    for leased in cluster.ask(QueueServiceStub, "Receive", request).leased:
        offset = leased.records[0].offset
        outcome = handle(leased.records[0].record.value, leased.spans[0].delivery_count)
        settlement = queue_pb2.Settlement(token=leased.token, first_offset=offset, last_offset=offset, outcome=outcome)
        response = cluster.ask(QueueServiceStub, "Settle", queue_pb2.SettleRequest(queue=queue, settlements=[settlement]))
        for failure in response.failures:
            print(f"offset {offset} may be delivered again: {queue_pb2.SettleError.Name(failure.error)}", file=sys.stderr)


def main() -> None:
    cluster = Cluster(*sys.argv[1:], login=Login())
    queue, topic, failed, receiver = (f"{name}-{uuid.uuid4().hex[:8]}" for name in ("jobs", "tasks", "failed", "python"))
    cluster.create(topic)
    cluster.create(failed)
    settings = {"errors.deadletterqueue.topic.name": failed, "backoff.min.ms": "100"}
    cluster.ask(QueueServiceStub, "CreateQueue", queue_pb2.CreateQueueRequest(queue=queue, topics=[topic], settings=settings))
    cluster.produce(topic, 0, [record_pb2.Record(value=value) for value in (b"poison", b"flaky", b"easy")])
    handled = []

    def handle(value: bytes, delivery_count: int) -> int:
        if value == b"poison":
            return int(queue_pb2.OUTCOME_REJECT)
        if value == b"flaky" and delivery_count == 1:
            return int(queue_pb2.OUTCOME_RELEASE)
        handled.append((value, delivery_count))
        return int(queue_pb2.OUTCOME_ACCEPT)

    deadline = time.monotonic() + TIMEOUT
    while time.monotonic() < deadline:
        work(cluster, queue, receiver, handle)
        totals = cluster.ask(QueueServiceStub, "DescribeQueue", queue_pb2.DescribeQueueRequest(queue=queue)).totals
        if sorted(handled) == [(b"easy", 1), (b"flaky", 2)] and (totals.accepted, totals.dead_lettered) == (2, 1):
            print("ok: one record accepted, one retried, one dead-lettered")
            return
    sys.exit(f"the queue did not drain: handled {handled}")


if __name__ == "__main__":
    main()
