"""What a volume and a network allow without a broker."""

import json
import socket
import threading
import time
from contextlib import suppress

from benches.cloud import models, volumes
from benches.cloud.deployment import Site
from benches.compare.light.system import Sample
from benches.compare.packages import output

SYNC, BANDWIDTH, TCP = "bare sync", "volume bandwidth", "bare TCP"
TCP_SLOW_START_SECONDS, TCP_SECONDS = 1, 1.5
BLOCK_BYTES = 1 << 20


def of_volume(site: Site) -> Sample:
    """The p50 of a synced 4 KiB write into written blocks, in ms, and the MB/s of large direct writes."""
    program = models.compiled("commit_floor", site.scratch)
    with site.storage(1, prepared_mib=128) as (directory, mounted):
        for volume in mounted:
            volume.set_limits(volumes.MODELS[site.volume])
        file = (mounted[0].directory if mounted else directory) / "floor"
        sync = json.loads(output(program, file, "reused", "buffered", "1", "1", "4", "0.3"))
        bandwidth = json.loads(output(program, file, "reused", "direct", "8", "16", "256", "0.6"))
    return {SYNC: sync["p50"], BANDWIDTH: bandwidth["MB/s"]}


def of_network() -> Sample:
    """The MB/s of one connection with the kernel's default buffers, in the current network namespace."""
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.create_connection(listener.getsockname()) as sender:
        sending = threading.Thread(target=_send_until_closed, args=(sender,), daemon=True)
        with listener.accept()[0] as receiver:
            sending.start()
            _receive(receiver, TCP_SLOW_START_SECONDS)
            rate = _receive(receiver, TCP_SECONDS)
        sending.join()
    return {TCP: rate / 1e6}


def _send_until_closed(connection: socket.socket) -> None:
    block = bytes(BLOCK_BYTES)
    with suppress(ConnectionError):
        while True:
            connection.sendall(block)


def _receive(connection: socket.socket, seconds: float) -> float:
    """Returns bytes per second."""
    buffer = bytearray(BLOCK_BYTES)
    received = 0
    began = time.monotonic()
    while (elapsed := time.monotonic() - began) < seconds:
        received += connection.recv_into(buffer)
    return received / elapsed
