"""HAProxy in front of brokers, as a TCP load balancer."""

import re
import socket
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from tests.testbed import PATIENCE, Broker, wait_until
from tests.streams.proxy import Proxy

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
SERVER = "    server broker{node} {address} check inter 1s port {http_port}{tls}\n"


class HAProxy(Proxy):
    """`ca` is the file of a secured cluster's CA, or empty."""

    def __init__(self, brokers: Sequence[Broker], ca: str) -> None:
        super().__init__(brokers)
        tls = f" check-ssl verify required ca-file {ca}" if ca else ""
        servers = [SERVER.format(node=broker.node, address=broker.address, http_port=broker.window.split(":")[1], tls=tls) for broker in brokers]
        Path("haproxy.cfg").write_text(CONFIGURATION.format(listener=self.listener.fileno()) + "".join(servers))
        self.spawn(["haproxy", "-db", "-f", "haproxy.cfg"])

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

        wait_until("HAProxy finds every broker ready", are_ready, interval=0.2, details=self.log.read_text)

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
