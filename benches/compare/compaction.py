"""Measures log compaction on one broker, and prints lines of JSON. See benches/README.md.

rate  records cleaned per CPU second of the cleaner thread, in Caudal and in Kafka
keys  ten million keys: the memory that the cleaner adds, and the latency of a producer of another topic
"""

import argparse
import itertools
import json
import statistics
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

from benches.compare import machine
from benches.compare.loads import JavaLoad
from benches.compare.packages import ROOT, Packages, Unavailable
from benches.compare.servers import Caudal, Kafka, Servers
from testbed import PATIENCE, Broken, lifeline

# A cleaner is idle if it uses less CPU time than this during IDLE_SECONDS.
IDLE_CPU_SECONDS, IDLE_SECONDS = 0.01, 0.7
POLL_SECONDS = 0.02
LATENCY_WINDOWS = 3
MIB = 1 << 20
TOPICS = (f"compacted{number}" for number in itertools.count())


@dataclass(frozen=True)
class Records:
    count: int
    keys: int
    size: int
    codec: str = "none"
    order: str = "random"


WORKLOADS = {
    "small": Records(1_000_000, 100_000, 100),
    "large": Records(100_000, 10_000, 1024),
    "distinct": Records(1_000_000, 1_000_000, 100),
    "lz4": Records(1_000_000, 100_000, 100, "lz4"),
    "zstd": Records(1_000_000, 100_000, 100, "zstd"),
}
MANY_KEYS = Records(11_000_000, 10_000_000, 16, order="in-turn")


def cleaner_seconds(servers: Servers) -> float:
    return machine.thread_seconds(servers.pids[0], "cleaner" if isinstance(servers, Caudal) else "kafka-log-clean")


def fill(java: JavaLoad, servers: Servers, records: Records) -> int:
    """Creates a topic without compaction. Returns how many records must remain: one of each key, and the one that `compact` adds."""
    java.create(servers, next(TOPICS), synced=isinstance(servers, Caudal))
    batches = f"producer:batch.size=65536 producer:linger.ms=100 producer:compression.type={records.codec}"
    keys = java.ask(f"keyed records={records.count} keys={records.keys} size={records.size} order={records.order} {batches}")["records"]
    return keys + 1


def wait_until_cleaned(java: JavaLoad, servers: Servers, before: float, remaining: int, idle_seconds: float = IDLE_SECONDS) -> float:
    """Waits until the cleaner is idle and exactly `remaining` records are left. Returns its CPU seconds since `before`."""
    deadline, last = time.monotonic() + PATIENCE, before
    while time.monotonic() < deadline:
        time.sleep(idle_seconds)
        now = cleaner_seconds(servers)
        if last - before > 2 * IDLE_CPU_SECONDS and now - last < IDLE_CPU_SECONDS and java.ask("count")["records"] == remaining:
            return last - before
        last = now
    raise Broken(f"the cleaner of {type(servers).__name__} did not leave {remaining} records in {PATIENCE} s")


def rate(java: JavaLoad, servers: Servers, records: Records) -> float:
    remaining = fill(java, servers, records)
    before = cleaner_seconds(servers)
    java.ask("compact")
    seconds = wait_until_cleaned(java, servers, before, remaining)
    java.delete()
    return records.count / seconds


def spread(values: list[float], digits: int | None = None) -> list[float]:
    """The median, the minimum and the maximum."""
    return [round(value, digits) for value in (statistics.median(values), min(values), max(values))]


def compare_rates(java: JavaLoad, caudal: Caudal, kafka: Kafka, options: argparse.Namespace) -> None:
    for name in options.workloads:
        records = WORKLOADS[name]
        warm_up = [round(rate(java, kafka, records)) for _ in range(options.warm)]
        busy = machine.busy_cores(0.5)
        pairs = [(rate(java, caudal, records), rate(java, kafka, records)) for _ in range(options.repeats)]
        rates = {"caudal": spread([ours for ours, _ in pairs]), "kafka": spread([theirs for _, theirs in pairs])}
        ratio = spread([ours / theirs for ours, theirs in pairs], 2)
        result = {"workload": name, "records_per_cpu_second": rates, "ratio": ratio, "kafka_warm_up": warm_up}
        print(json.dumps(result | {"busy_cores_before": round(busy, 2)}), flush=True)


def p99(caudal: Caudal) -> float:
    """In microseconds, of 1,000 synced writes a second."""
    load = ("--topic", "other", "--rate", "1000/s", "--duration", "2s", "--no-verify")
    return float(caudal.cluster.json("bench", "produce", *load)["latency_us"]["p99"])


def clean_many_keys(java: JavaLoad, caudal: Caudal) -> None:
    caudal.cluster.must("topic", "create", "other")
    remaining = fill(java, caudal, MANY_KEYS)
    with ThreadPoolExecutor(2) as pool:
        # A broker that has worked has freed memory, which the cleaner would take unseen.
        caudal.cluster.stop()
        caudal.cluster.start()
        caudal.processes = [broker.process for broker in caudal.cluster.brokers]
        machine.settle()
        busy, before = machine.busy_cores(0.5), [p99(caudal) for _ in range(LATENCY_WINDOWS)]
        memory = peak = machine.memory_bytes(caudal.pids)
        java.ask("compact")
        # The map does not hold all keys, and there may be a second between two runs.
        cleaning, during = pool.submit(wait_until_cleaned, java, caudal, 0, remaining, 3 * IDLE_SECONDS), []
        while not cleaning.done():
            used, window, sizes = cleaner_seconds(caudal), pool.submit(p99, caudal), [0]
            while not window.done():
                sizes.append(machine.memory_bytes(caudal.pids))
                time.sleep(POLL_SECONDS)
            if cleaner_seconds(caudal) - used > IDLE_CPU_SECONDS:
                peak = max(peak, *sizes)
            if cleaner_seconds(caudal) - used > 10 * IDLE_CPU_SECONDS:
                during.append(window.result())
        idle = before + [p99(caudal) for _ in range(LATENCY_WINDOWS)]
    result = {"keys": MANY_KEYS.keys, "added_mib": round((peak - memory) / MIB, 1), "cpu_seconds": round(cleaning.result(), 2)}
    print(json.dumps(result | {"p99_us": {"idle": idle, "cleaning": during}, "busy_cores_before": round(busy, 2)}), flush=True)


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("caudal", type=Path, help="the binary to measure")
    parser.add_argument("--only", choices=("rate", "keys"), help="measure one part")
    parser.add_argument("--workloads", nargs="+", choices=list(WORKLOADS), default=list(WORKLOADS), help="default: all")
    parser.add_argument("--repeats", type=int, default=3, help="default: %(default)s")
    parser.add_argument("--warm", type=int, default=2, help="Kafka's runs of each workload that do not count; default: %(default)s")
    parser.add_argument("--work", type=Path, default=ROOT / "target/compare", help="for packages and data; default: target/compare")
    options = parser.parse_args()
    if options.repeats < 1:
        parser.error("--repeats must be 1 or more")
    return options


def measure(options: argparse.Namespace) -> None:
    work = options.work.resolve()
    work.mkdir(parents=True, exist_ok=True)
    packages = Packages(work, only_kafka=True)
    print(json.dumps({"machine": machine.describe(work), **packages.versions}), flush=True)
    with (
        tempfile.TemporaryDirectory(dir=work) as scratch,
        closing(JavaLoad(packages.classpath, Path(scratch, "load.log"))) as java,
        closing(Caudal(Path(tempfile.mkdtemp(dir=scratch)), 1, options.caudal.resolve())) as caudal,
    ):
        if options.only != "keys":
            with closing(Kafka(Path(tempfile.mkdtemp(dir=scratch)), 1, packages)) as kafka:
                compare_rates(java, caudal, kafka, options)
        if options.only != "rate":
            clean_many_keys(java, caudal)


def main() -> None:
    try:
        measure(parse())
    except (Broken, Unavailable, OSError) as failure:
        sys.exit(f"error: {failure}")


if __name__ == "__main__":
    lifeline.main(main)
