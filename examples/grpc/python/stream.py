"""Publishes many single records on one stream. After a failure, it sends the unanswered ones again."""

import logging
import queue
from collections import deque
from collections.abc import Iterator
from itertools import islice

import grpc
from caudal.v1 import record_pb2, stream_pb2, stream_pb2_grpc

from broker import connect
from retry import FINAL, Backoff

TOPIC, IN_FLIGHT, ATTEMPTS = "shipments", 100, 20
# A false condition and a reused id are final too.
CONFLICTS = {grpc.StatusCode.ABORTED, grpc.StatusCode.ALREADY_EXISTS}


def requests(outgoing: queue.SimpleQueue[record_pb2.Record | None]) -> Iterator[stream_pb2.PublishRequest]:
    while True:
        try:
            record = outgoing.get(timeout=1)
        except queue.Empty:  # Some proxies report the end of a stream only after the client's next message.
            yield stream_pb2.PublishRequest(topic=TOPIC)
            continue
        if record is None:
            return
        yield stream_pb2.PublishRequest(topic=TOPIC, records=[record])


def publish(stub: stream_pb2_grpc.StreamServiceStub, records: Iterator[record_pb2.Record]) -> Iterator[stream_pb2.RecordPosition]:
    """Yields the position of each record, in order."""
    unanswered = deque(islice(records, IN_FLIGHT))
    backoff, failures = Backoff(), 0
    while unanswered:
        outgoing: queue.SimpleQueue[record_pb2.Record | None] = queue.SimpleQueue()
        for record in unanswered:
            outgoing.put(record)

        try:
            for response in stub.PublishStream(requests(outgoing)):
                for position in response.positions:
                    if not response.ids_checked:
                        raise SystemExit("the broker stored the records without checking their ids: upgrade the cluster")
                    unanswered.popleft()
                    failures = 0
                    yield position

                    for record in islice(records, 1):
                        unanswered.append(record)
                        outgoing.put(record)
                    if not unanswered:
                        outgoing.put(None)  # Closes the request stream.
        except grpc.RpcError as error:
            failures += 1
            if error.code() in FINAL | CONFLICTS or failures == ATTEMPTS:
                raise
            logging.warning("retrying: %s: %s", error.code().name, error.details())
            backoff.wait()
        finally:
            outgoing.put(None)


scans = (record_pb2.Record(id=f"label-{number}", key=f"parcel-{number}".encode(), value=b"labeled") for number in range(1000))
with connect() as channel:
    duplicates = [position.duplicate for position in publish(stream_pb2_grpc.StreamServiceStub(channel), scans)]
print(f"{duplicates.count(False)} stored, {duplicates.count(True)} stored earlier")
