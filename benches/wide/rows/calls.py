"""Small requests: single writes and gets. The large input has 100 records or keys in each call."""

import argparse
import socket
from collections.abc import Iterator
from functools import cache, partial

from tests.testbed import free_ports, wait_until

from ..lab import Flags, Lab, Sample, Size, pids
from ..reads import get_flags
from ..row import Load, Metric, Row
from ..servers import broker, nats, nats_address, new_topic
from ..writes import NAMES, address, checked_writes, write_flags

KEYS = 20_000


@cache
def warm_topic(lab: Lab) -> str:
    """After 70 MB, the broker overwrites its journal, as a busy one does."""
    topic = new_topic(lab, broker(lab))
    broker(lab).fill(topic, min(70_000, lab.size.of(70_000)))
    return topic


def write(protocol: str, callers: int, per_call: int, lab: Lab) -> Sample:
    flags: Flags = {"address": address(broker(lab).brokers[0], protocol), "callers": callers}
    return checked_writes(lab, broker(lab), warm_topic(lab), write_flags(lab, protocol, warm_topic(lab), per_call) | flags)


def stream(callers: int, in_flight: int, lab: Lab) -> Sample:
    flags: Flags = {"load": "stream", "address": address(broker(lab).brokers[0], "grpc"), "callers": callers, "in_flight": in_flight}
    return checked_writes(lab, broker(lab), warm_topic(lab), write_flags(lab, "grpc", warm_topic(lab), 1) | flags)


def nats_write(is_synced: bool, callers: int, per_call: int, lab: Lab) -> Sample:
    server = nats(lab, is_synced)
    return lab.calls(server.pids, write_flags(lab, "nats", "orders", per_call) | {"address": nats_address(server), "callers": callers})


def get(callers: int, per_call: int, lab: Lab) -> Sample:
    return lab.calls(pids(broker(lab)), get_flags(lab, broker(lab), KEYS) | {"callers": callers, "per_call": per_call})


@cache
def nats_keys(lab: Lab) -> Flags:
    flags: Flags = {"load": "get", "protocol": "nats", "address": nats_address(nats(lab, False)), "topic": "keys", "keys": KEYS}
    lab.execute(lab.key_load(flags | {"load": "write"}))
    return flags


def nats_get(callers: int, per_call: int, lab: Lab) -> Sample:
    return lab.calls(nats(lab, False).pids, nats_keys(lab) | {"callers": callers, "per_call": per_call})


@cache
def empty_service(lab: Lab, library: str) -> tuple[int, int]:
    """Its process and its port."""
    [port] = free_ports(1)
    process = lab.start([lab.options.floor, library, port])

    def is_listening() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    wait_until(f"the empty {library} service listens", is_listening)
    return process.pid, port


def empty_call(call: str, callers: int, per_call: int, lab: Lab) -> Sample:
    pid, port = empty_service(lab, "hyper" if call == "http" else "tonic")
    gets: Flags = {"load": "get", "protocol": "grpc", "topic": "topic-0", "keys": KEYS, "per_call": per_call}
    flags = gets if call == "get" else write_flags(lab, call, "topic-0", per_call)
    return lab.calls([pid], flags | {"address": f"127.0.0.1:{port}", "callers": callers, "unchecked": True})


def rows(size: Size, options: argparse.Namespace) -> Iterator[Row]:
    per_call = 100 if size.name == "large" else 1
    for callers in (16, 32):
        shape = f"× {per_call}, {callers} callers"
        loads = {protocol: Load(f"{name} {shape}", partial(write, protocol, callers, per_call)) for protocol, name in NAMES.items()}
        loads["get"] = Load(f"Get {shape}", partial(get, callers, per_call))
        peer = Load(f"NATS {shape}", partial(nats_write, False, callers, per_call), is_foreign=True)
        synced_peer = Load(f"synced NATS {shape}", partial(nats_write, True, callers, per_call), is_foreign=True)
        peer_get = Load(f"NATS get {shape}", partial(nats_get, callers, per_call), is_foreign=True)

        yield Row(f"publish-{callers}", Metric.SERVER, loads["grpc"], loads["kafka"], 1.3)
        yield Row(f"post-{callers}", Metric.SERVER, loads["http"], loads["kafka"])
        yield Row(f"publish-nats-{callers}", Metric.TIME, loads["grpc"], peer)
        yield Row(f"publish-nats-synced-{callers}", Metric.TIME, loads["grpc"], synced_peer)
        yield Row(f"kafka-nats-{callers}", Metric.TIME, loads["kafka"], peer)
        yield Row(f"get-nats-{callers}", Metric.SERVER, loads["get"], peer_get)

        for in_flight in (1, 32) if per_call == 1 else ():
            streamed = Load(f"PublishStream {shape}, {in_flight} in flight", partial(stream, callers, in_flight))
            yield Row(f"stream-{in_flight}-{callers}", Metric.SERVER, streamed, loads["kafka"], 1.3)
            yield Row(f"stream-{in_flight}-nats-{callers}", Metric.TIME, streamed, peer)

        for name, call in (("publish", "grpc"), ("post", "http"), ("get", "get")) if options.floor else ():
            floor = Load(f"empty {loads[call].label}", partial(empty_call, call, callers, per_call), is_foreign=True)
            yield Row(f"floor-{name}-{callers}", Metric.SERVER, loads[call], floor)
