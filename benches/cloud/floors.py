"""What a volume and a network allow without a broker."""

import json
import socket
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import cache

from benches.cloud import models, volumes
from benches.compare.packages import output
from benches.runner.deployment import Deployment, Site
from benches.runner.row import Sample

SYNC, BANDWIDTH, TCP = "bare sync", "volume bandwidth", "bare TCP"
TCP_SLOW_START_SECONDS, TCP_SECONDS = 1, 1.5
BLOCK_BYTES = 1 << 20


def added_to(workload: Callable[[Deployment, float], Sample], deployment: Deployment, seconds: float) -> Sample:
    """Runs a workload, and adds the floors to a sample of Caudal. They are measured once for each place."""
    floors: Sample = {}
    if deployment.turn.system.is_caudal:
        floors |= of_volume(deployment.site)
        if any(goal.against == TCP for goal in deployment.turn.row.goals):
            floors |= of_network(deployment.site.place.round_trip_ms)
    return workload(deployment, seconds) | floors


@cache
def of_volume(site: Site) -> Sample:
    """The p50 of a synced 4 KiB write into written blocks, in ms, and the MB/s of large direct writes."""
    program = models.compiled("commit_floor", site.scratch)
    with site.storage(1, prepared_mib=128) as (directory, mounted):
        for volume in mounted:
            volume.set_limits(volumes.MODELS[site.place.volume])
        file = (mounted[0].directory if mounted else directory) / "floor"
        sync = json.loads(output(program, file, "reused", "buffered", "1", "1", "4", "0.3"))
        bandwidth = json.loads(output(program, file, "reused", "direct", "8", "16", "256", "0.6"))
    return {SYNC: sync["p50"], BANDWIDTH: bandwidth["MB/s"]}


@cache
def of_network(round_trip_ms: float) -> Sample:
    """The MB/s of one connection with the kernel's default buffers, in the current network namespace, which has this delay."""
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
