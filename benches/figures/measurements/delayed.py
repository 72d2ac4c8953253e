"""The cost of waiting records, and how late delayed records arrive.

Schedules records of 100 bytes with log-uniform delays from a second to 30 days. Before and afterwards, it prints a line of JSON with
the RssAnon of the largest broker after a pause, the latency of ordinary writes, and the lateness of records that are produced at a
fixed rate: `ready` ones, which are due at once, and `delayed` ones, which are due after five seconds. Lateness runs from the due
time until a consumer has the record. The run fails if such a record is early or missing.

The targets are less than 20 MB more memory, no slower ready records, and a p99 lateness below 1,500 ms.
"""

import argparse
import random
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from tests.testbed import Broken

from .arguments import add_caudal, add_count
from .brokers import TIMEOUT, Cluster, running
from .results import Report, report

LONGEST_SECONDS = 30 * 86400
CHUNK_RECORDS = 20_000
PRODUCE = ("-q", "produce", "later", "-f", r"%H %h{%k=%v }%v\n")


def add_options(parser: argparse.ArgumentParser) -> None:
    add_caudal(parser)
    add_count(parser, "--brokers", 1, "brokers")
    add_count(parser, "--records", 1_000_000, "records to schedule")
    add_count(parser, "--rate", 1000, "due records per second")
    add_count(parser, "--seconds", 30, "duration of each load, and of the pause")


def line(label: str, number: int, delay_seconds: float) -> bytes:
    due_ms = int((time.time() + delay_seconds) * 1000)
    value = f"{label} {number} {due_ms} ".ljust(100, "x")
    return f"1 deliver-at={due_ms} {value}\n".encode()


def produce_steadily(cluster: Cluster, label: str, delay_seconds: int, options: argparse.Namespace) -> None:
    with cluster.caudal(*PRODUCE, stdin=subprocess.PIPE, bufsize=0) as producer:
        assert producer.stdin
        began = time.monotonic() + 1
        for number in range(options.rate * options.seconds):
            time.sleep(max(0, began + number / options.rate - time.monotonic()))
            producer.stdin.write(line(label, number, delay_seconds))
    if producer.returncode:
        raise Broken(f"the producer exited with {producer.returncode}")


def lateness(cluster: Cluster, delay_seconds: int, options: argparse.Namespace) -> Report:
    """Percentiles of the first arrival of each record, in milliseconds."""
    label = str(time.time_ns() // 1_000_000)
    expected = options.rate * options.seconds
    late: dict[str, float] = {}
    with cluster.caudal("-q", "consume", "tasks", "-o", f"@{label}", stdout=subprocess.PIPE, text=True) as consumer, ThreadPoolExecutor() as pool:
        assert consumer.stdout
        deadline = threading.Timer(options.seconds + TIMEOUT, consumer.kill)
        deadline.start()
        produced = pool.submit(produce_steadily, cluster, label, delay_seconds, options)
        try:
            while len(late) < expected and (text := consumer.stdout.readline()):
                found, number, due_ms, _ = text.split()
                if found == label:
                    late.setdefault(number, time.time() * 1000 - int(due_ms))
        finally:
            deadline.cancel()
            consumer.kill()
        produced.result()
    times = sorted(late.values())
    if len(times) < expected or times[0] < 0:
        raise Broken(f"{len(times)} of {expected} records arrived, and {sum(ms < 0 for ms in times)} were early")
    return {"p50": round(times[expected // 2]), "p99": round(times[expected * 99 // 100]), "max": round(times[-1])}


def measure(cluster: Cluster, options: argparse.Namespace) -> Report:
    writes = cluster.light_writes("ordinary", options.seconds)
    ready = lateness(cluster, 0, options)
    delayed = lateness(cluster, 5, options)
    time.sleep(options.seconds)
    return {
        "waiting": cluster.json("queue", "describe", "timer")["forwarding"]["waiting"],
        "rss_anon_mb": round(max(broker.memory_kib() for broker in cluster.brokers) * 1024 / 1e6, 1),
        "write_latency_us": writes,
        "ready_late_ms": ready,
        "delayed_late_ms": delayed,
    }


def run(options: argparse.Namespace) -> None:
    generator = random.Random(1)
    with running(options, options.caudal, options.brokers) as cluster:
        cluster.wait_until_well()
        cluster.must("topic", "create", "ordinary")
        cluster.must("queue", "create", "timer", "--topic", "later", "--forward-to", "tasks")
        report(measure(cluster, options))
        for first in range(0, options.records, CHUNK_RECORDS):
            numbers = range(first, min(first + CHUNK_RECORDS, options.records))
            cluster.must(*PRODUCE, stdin=b"".join(line("waiting", number, LONGEST_SECONDS ** generator.random()) for number in numbers))
        cluster.wait_until("the input is read", lambda: cluster.json("queue", "describe", "timer")["lag"] == 0, interval=1)
        report(measure(cluster, options))
