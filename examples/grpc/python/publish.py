"""Publishes two records. Their ids make a retry safe."""

import logging
import time

import grpc
from caudal.v1 import record_pb2, stream_pb2, stream_pb2_grpc

from broker import connect

ATTEMPTS = 10
TEMPORARY = (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.RESOURCE_EXHAUSTED)


def publish(stub: stream_pb2_grpc.StreamServiceStub, request: stream_pb2.PublishRequest) -> stream_pb2.PublishResponse:
    for _ in range(ATTEMPTS - 1):
        try:
            return stub.Publish(request, timeout=30)
        except grpc.RpcError as error:
            if error.code() not in TEMPORARY:
                raise
            logging.warning("retrying: %s", error.details())
            time.sleep(1)
    return stub.Publish(request, timeout=30)


records = [
    record_pb2.Record(id="scan-1", key=b"parcel-17", value=b"packed"),
    record_pb2.Record(id="scan-2", key=b"parcel-17", value=b"shipped"),
]
with connect() as channel:
    response = publish(stream_pb2_grpc.StreamServiceStub(channel), stream_pb2.PublishRequest(topic="shipments", records=records))
if not response.ids_checked:
    raise SystemExit("the broker stored the records without checking their ids: upgrade it")
for position in response.positions:
    print(f"stored at {position.partition}@{position.offset}")
