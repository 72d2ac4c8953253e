"""A loopback proxy in front of an object store, which adds outages."""

import re
import select
import socket
import socketserver
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Literal

# closed: connections fail at once. hanging: requests arrive only after the outage, even if their sender has exited by then.
# lossy: writes take effect, but their responses are lost.
State = Literal["up", "closed", "hanging", "lossy"]


@dataclass
class Gateway:
    port: int = 0
    state: State = "up"
    # The paths of the PUT requests that the store has accepted.
    written: set[str] = field(default_factory=set)

    def forward(self, client: socket.socket, store: socket.socket) -> None:
        sources, is_new, put = [client, store], True, None
        while ready := select.select(sources, [], [], None if client in sources else 5)[0]:
            data = ready[0].recv(1 << 20)
            while self.state == "hanging":
                time.sleep(0.02)
            if self.state == "closed":
                return
            if ready[0] is store:
                if put and data.startswith(b"HTTP/1.1 2"):
                    self.written.add(put[1].decode())
                if not data or put and self.state == "lossy":
                    return
                is_new = True
                client.sendall(data)
            elif not data:
                # The store would cancel the request if its connection closed.
                sources.remove(client)
            else:
                if is_new:
                    is_new, put = False, re.match(rb"PUT (\S+)", data)
                store.sendall(data)


@contextmanager
def gateway(store_port: int, host: str = "127.0.0.1") -> Iterator[Gateway]:
    """Brokers in network namespaces need the address of their switch as `host`."""
    result = Gateway()

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with suppress(OSError), socket.create_connection(("127.0.0.1", store_port)) as store:
                for side in (self.request, store):
                    side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                result.forward(self.request, store)

    class Server(socketserver.ThreadingTCPServer):
        daemon_threads, request_queue_size = True, 128

    with Server((host, 0), Handler) as server:
        result.port = server.server_address[1]
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield result
        finally:
            result.state = "closed"
            server.shutdown()
