"""Runs the workers of the queue guide, and gives them one address for a cluster."""

import os
import select
import socket
import socketserver
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.testbed import lifeline
from tests.webhooks.senders import guide_block

# The interpreter and the file extension for each language of the guide's code.
LANGUAGES = {"python": (sys.executable, "py"), "js": ("node", "mjs")}


@contextmanager
def worker(language: str, job: str, address: str, queue: str) -> Iterator[subprocess.Popen[bytes]]:
    """Starts a worker in the current directory. `job` is the source code of its function `handle`."""
    interpreter, extension = LANGUAGES[language]
    Path(f"worker.{extension}").write_text(guide_block(language, "PUBSUB_EMULATOR_HOST", "queues.md"))
    Path(f"job.{extension}").write_text(job)
    if not Path("node_modules").exists():
        Path("node_modules").symlink_to(os.environ["NODE_MODULES"])
    environment = {**os.environ, "PUBSUB_EMULATOR_HOST": address}
    with subprocess.Popen([interpreter, f"worker.{extension}", queue], env=environment, preexec_fn=lifeline.tie) as process:
        try:
            yield process
        finally:
            process.kill()


@contextmanager
def load_balancer(choose: Callable[[], str]) -> Iterator[str]:
    """Yields an address whose connections are relayed to the address that `choose` returns."""

    class Relay(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            host, port = choose().split(":")
            with suppress(OSError), socket.create_connection((host, int(port))) as broker:
                other = {broker: self.request, self.request: broker}
                while True:
                    for source in select.select(list(other), [], [])[0]:
                        data = source.recv(65536)
                        if not data:
                            return
                        other[source].sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Relay) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()
