"""HAProxy in front of brokers, and a network namespace in which its listener is the only thing to connect to."""

import ctypes
import os
import re
import socket
import subprocess
import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from tests.testbed import PATIENCE, Broken, Broker, lifeline, wait_until

NAME = "balancer.caudal.test"
CLONE_NEWNET = 0x40000000

# The configuration of the deployment guide, with faster failover. The listener is inherited from this process.
CONFIGURATION = """\
global
    nbthread 1
    maxconn 200
    stats socket unix@haproxy.socket level admin
listen caudal
    mode tcp
    bind fd@{listener}
    balance roundrobin
    timeout connect 2s
    timeout check 5s
    timeout client 1h
    timeout server 1h
    option redispatch 1
    option httpchk GET /readyz
"""
SERVER = "    server broker{node} {address} check inter 1s port {http_port} check-ssl verify required ca-file {ca}\n"


def listen_in_new_namespace() -> tuple[socket.socket, int]:
    """Moves the calling thread into a new namespace. Returns a listener in it, and a descriptor of the namespace."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise Broken(f"cannot create a network namespace, which needs root: {os.strerror(ctypes.get_errno())}")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    return socket.create_server(("127.0.0.1", 0)), os.open("/proc/thread-self/ns/net", os.O_RDONLY)


class HAProxy:
    """Its files are in the working directory. A command that begins with `enter` runs in the clients' namespace."""

    def __init__(self, brokers: Sequence[Broker], ca: str) -> None:
        self.brokers = brokers
        with ThreadPoolExecutor(1) as thread:
            listener, self._namespace = thread.submit(listen_in_new_namespace).result()
        self.address = f"{NAME}:{listener.getsockname()[1]}"

        # Each client gets a private /etc/hosts, so that it verifies the certificate against a name that it has resolved.
        Path("hosts").write_text(f"127.0.0.1 {NAME}\n")
        self.enter = ["nsenter", f"--net=/proc/{os.getpid()}/fd/{self._namespace}", "unshare", "--mount"]
        self.enter += ["sh", "-c", 'mount --no-mtab --bind hosts /etc/hosts && GRPC_DNS_RESOLVER=native exec "$@"', "sh"]

        servers = [SERVER.format(node=broker.node, address=broker.address, http_port=broker.window.split(":")[1], ca=ca) for broker in brokers]
        Path("haproxy.cfg").write_text(CONFIGURATION.format(listener=listener.fileno()) + "".join(servers))
        with listener, open("haproxy.log", "wb") as log:
            command = ["haproxy", "-db", "-f", "haproxy.cfg"]
            self.process = subprocess.Popen(command, stdout=log, stderr=log, pass_fds=[listener.fileno()], preexec_fn=lifeline.tie)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
        os.close(self._namespace)

    def command(self, text: str) -> str:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(PATIENCE)
            connection.connect("haproxy.socket")
            connection.sendall(f"{text}\n".encode())
            return connection.makefile().read()

    def wait_until_all_are_ready(self) -> None:
        def are_ready() -> bool:
            try:
                return len(re.findall(r"^caudal,broker.*,UP,.*L7OK,", self.command("show stat"), re.MULTILINE)) == len(self.brokers)
            except (FileNotFoundError, ConnectionRefusedError):
                return False

        wait_until("HAProxy finds every broker ready", are_ready, interval=0.2, details=Path("haproxy.log").read_text)

    def check_isolation(self) -> None:
        for broker in self.brokers:
            program = f"import socket; socket.create_connection(('127.0.0.1', {broker.address.split(':')[1]}))"
            attempt = subprocess.run([*self.enter, sys.executable, "-c", program], capture_output=True, text=True)
            if "ConnectionRefusedError" not in attempt.stderr:
                raise Broken(f"a direct connection from the clients' namespace to broker {broker.node} was not refused: {attempt.stderr}")

    def broker_of(self, pid: int) -> Broker | None:
        """The broker to which a client is connected."""
        sockets = subprocess.run([*self.enter, "ss", "-Htnp", "state", "established"], capture_output=True, text=True, check=True).stdout
        sessions = self.command("show sess")
        for line in sockets.splitlines():
            if f"pid={pid}," in line:
                port = line.split()[2].rpartition(":")[2]
                if session := re.search(rf"src=127\.0\.0\.1:{port} .*?srv=broker(\d+)", sessions):
                    return next(broker for broker in self.brokers if broker.node == int(session[1]))
        return None

    @contextmanager
    def preferring(self, chosen: Broker) -> Iterator[None]:
        """Meanwhile, new connections go to this broker."""
        others = [broker for broker in self.brokers if broker is not chosen]
        for broker in others:
            self.command(f"set server caudal/broker{broker.node} state drain")
        yield
        for broker in others:
            self.command(f"set server caudal/broker{broker.node} state ready")
