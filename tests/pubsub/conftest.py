"""Isolates the client libraries before any of them is imported."""

import os

from tests.testbed import offline

offline.isolate()
# The children of this process only run other programs, so gRPC need not stop its threads for a fork.
os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"
