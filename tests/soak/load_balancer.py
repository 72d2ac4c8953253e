"""A TCP load balancer in front of the gRPC listeners. Like a Kubernetes Service, it never ends an established connection."""

import random
import select
import socket
import socketserver
import threading
import urllib.request
from contextlib import contextmanager, suppress
from http.client import HTTPException

from tests.soak.site import PORTS

PROBE_SECONDS = 2


def is_ready(site, host):
    try:
        with urllib.request.urlopen(f"https://{host.address}:{PORTS['http']}/readyz", timeout=PROBE_SECONDS, context=site.tls):
            return True
    except (OSError, HTTPException):
        return False


def forward(client, broker):
    """Returns when either side closes its connection."""
    other = {client: broker, broker: client}
    for side in other:
        side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    while True:
        readable, _, _ = select.select(list(other), [], [])
        for side in readable:
            data = side.recv(1 << 20)
            if not data:
                return
            other[side].sendall(data)


@contextmanager
def load_balancer(site):
    """Yields its address. That is on loopback, which the brokers' certificates cover."""

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            hosts = random.sample(site.hosts, len(site.hosts))
            host = next((host for host in hosts if is_ready(site, host)), None)
            if host is None:
                return
            with suppress(OSError), socket.create_connection((host.address, PORTS["grpc"]), PROBE_SECONDS) as broker:
                broker.settimeout(None)
                forward(self.request, broker)

    class Server(socketserver.ThreadingTCPServer):
        daemon_threads = True

    with Server(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()
