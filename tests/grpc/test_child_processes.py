"""A test that uses gRPC can start other programs."""

import contextlib
import os
import subprocess

import grpc
from caudal.v1 import produce_pb2, produce_pb2_grpc

from tests.testbed import PATIENCE, in_folder, lifeline

# With gRPC's fork handlers, about one child in 20 aborts.
CHILDREN = 200


def test_children_of_a_process_with_an_open_channel_start(tmp_path):
    with contextlib.closing(in_folder(os.environ["CAUDAL_BIN"], tmp_path, 1)) as cluster:
        cluster.start()

        for _ in range(CHILDREN):
            with grpc.insecure_channel(cluster.brokers[0].address, [("grpc.enable_http_proxy", 0)]) as channel:
                produce_pb2_grpc.ProduceServiceStub(channel).InitProducer(produce_pb2.InitProducerRequest(), timeout=PATIENCE)
                child = subprocess.run(["true"], capture_output=True, timeout=PATIENCE, preexec_fn=lifeline.tie)
                assert (child.returncode, child.stderr) == (0, b"")
