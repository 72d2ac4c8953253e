"""A proxy in front of brokers, and a network namespace in which its listener is the only thing to connect to."""

import ctypes
import os
import socket
import subprocess
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.testbed import Broken, Broker, lifeline

NAME = "balancer.caudal.test"
CLONE_NEWNET = 0x40000000


def listen_in_new_namespace() -> tuple[socket.socket, int]:
    """Moves the calling thread into a new namespace. Returns a listener in it, and a descriptor of the namespace."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise Broken(f"cannot create a network namespace, which needs root: {os.strerror(ctypes.get_errno())}")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    return socket.create_server(("127.0.0.1", 0)), os.open("/proc/thread-self/ns/net", os.O_RDONLY)


class Proxy:
    """Its files are in the working directory. A command that begins with `enter` runs in the clients' namespace."""

    def __init__(self, brokers: Sequence[Broker]) -> None:
        self.brokers = brokers
        self.log = Path("proxy.log").absolute()
        with ThreadPoolExecutor(1) as thread:
            self.listener, self._namespace = thread.submit(listen_in_new_namespace).result()
        self.port: int = self.listener.getsockname()[1]
        self.address = f"{NAME}:{self.port}"

        # Each client gets a private /etc/hosts, so that it verifies the certificate against a name that it has resolved.
        hosts = Path("hosts").absolute()
        hosts.write_text(f"127.0.0.1 {NAME}\n")
        self.enter = ["nsenter", f"--net=/proc/{os.getpid()}/fd/{self._namespace}", "unshare", "--mount"]
        self.enter += ["sh", "-c", 'mount --no-mtab --bind "$0" /etc/hosts && GRPC_DNS_RESOLVER=native exec "$@"', str(hosts)]

    def spawn(self, command: Sequence[str]) -> None:
        """Starts the proxy in the brokers' namespace. It inherits the listener."""
        with self.listener, open(self.log, "wb") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, pass_fds=[self.listener.fileno()], preexec_fn=lifeline.tie)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
        os.close(self._namespace)

    def check_isolation(self) -> None:
        for broker in self.brokers:
            host, port = broker.address.split(":")
            program = f"import socket; socket.create_connection(('{host}', {port}))"
            attempt = subprocess.run([*self.enter, sys.executable, "-c", program], capture_output=True, text=True)
            if "ConnectionRefusedError" not in attempt.stderr:
                raise Broken(f"a direct connection from the clients' namespace to broker {broker.node} was not refused: {attempt.stderr}")
