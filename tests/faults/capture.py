"""Looks for words in the TCP traffic of a test's own network (see network.py)."""

import collections
import socket
import struct
import threading

from tests.testbed import Broken

_ALL_PROTOCOLS, _SO_RCVBUFFORCE, _SOL_PACKET, _PACKET_STATISTICS = 3, 33, 263, 6
_IPV4, _TCP = 0x0800, 6


class Capture:
    """Reads every packet on the cables, `with` it. By the listener's port: `bytes` of packets, and packets `found` with a word."""

    def __init__(self, *words):
        # Only a test's own namespace has this interface: the machine's traffic is never read.
        socket.if_nametoindex("switch")
        self.words, self.bytes, self.found, self.ending = words, collections.Counter(), collections.Counter(), False
        self.socket = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(_ALL_PROTOCOLS))
        self.socket.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, 128 << 20)
        self.socket.settimeout(0.01)
        self.thread = threading.Thread(target=self._read, daemon=True)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, failure, *_):
        # The loopback interface is silent: what has been captured is read to its end.
        self.socket.bind(("lo", _IPV4))
        self.ending = True
        self.thread.join()
        _, dropped = struct.unpack("II", self.socket.getsockopt(_SOL_PACKET, _PACKET_STATISTICS, 8))
        self.socket.close()
        if dropped and not failure:
            raise Broken(f"REJECTED: the capture missed {dropped} packets")

    def _read(self):
        while True:
            try:
                packet, (cable, protocol, kind, *_) = self.socket.recvfrom(1 << 17)
            except TimeoutError:
                if self.ending:
                    return
                continue
            # Each packet once: as it leaves a host, or the clients.
            if protocol == _IPV4 and packet[9] == _TCP and (kind == socket.PACKET_OUTGOING) == (cable == "switch"):
                port = min(struct.unpack_from("!HH", packet, (packet[0] & 15) * 4))
                self.bytes[port] += len(packet)
                if any(word in packet for word in self.words):
                    self.found[port] += 1
