"""Without this file, an installed package named `tests` would hide this directory."""

import os

# gRPC restarts its threads in a forked child, where they abort if `subprocess` closes their descriptors first. The children of the
# tests only run other programs, so they need no such threads. gRPC reads the variable when it is imported.
os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"
