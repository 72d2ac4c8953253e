"""A gRPC client for the methods that every broker serves. It tries the brokers in turn."""

import time
from collections.abc import Sequence
from contextlib import ExitStack
from typing import Any

import grpc

# A stopped broker is tried again within a second, and no proxy of the environment applies.
OPTIONS = [("grpc.max_reconnect_backoff_ms", 1_000), ("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1)]
UNREACHABLE = (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED)
CALL_SECONDS, TOTAL_SECONDS = 5, 15


class AnyBroker:
    def __init__(self, stack: ExitStack, stub: Any, addresses: Sequence[str], ca: bytes, headers: dict[str, str]) -> None:
        credentials = grpc.ssl_channel_credentials(ca)
        self.stubs = [stub(stack.enter_context(grpc.secure_channel(address, credentials, OPTIONS))) for address in addresses]
        self.metadata = [(name.lower(), value) for name, value in headers.items()]

    def call(self, method: str, request: Any) -> Any:
        """Returns the first response. Raises `TimeoutError` if no broker responds in time."""
        deadline = time.monotonic() + TOTAL_SECONDS
        while time.monotonic() < deadline:
            for stub in self.stubs:
                try:
                    return getattr(stub, method)(request, timeout=CALL_SECONDS, metadata=self.metadata)
                except grpc.RpcError as error:
                    if error.code() not in UNREACHABLE:
                        raise
            time.sleep(0.1)
        raise TimeoutError(f"no broker has responded to {method} within {TOTAL_SECONDS} s")
