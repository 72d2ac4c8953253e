"""Publishes two records. Their ids make a retry safe."""

import logging

import grpc
from caudal.v1 import record_pb2, stream_pb2, stream_pb2_grpc

from broker import connect
from retry import FINAL, Backoff

ATTEMPTS = 20
# A false condition and a reused id are final too.
CONFLICTS = {grpc.StatusCode.ABORTED, grpc.StatusCode.ALREADY_EXISTS}


def publish(stub: stream_pb2_grpc.StreamServiceStub, request: stream_pb2.PublishRequest) -> stream_pb2.PublishResponse:
    backoff = Backoff()
    for _ in range(ATTEMPTS - 1):
        try:
            return stub.Publish(request, timeout=30)
        except grpc.RpcError as error:
            if error.code() in FINAL | CONFLICTS:
                raise
            logging.warning("retrying: %s: %s", error.code().name, error.details())
            backoff.wait()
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
