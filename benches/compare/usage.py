"""Samples the CPU time and memory of servers and client, and the writes to their disk, during a run."""

import math
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, wait

from benches.compare import machine
from benches.compare.loads import CaudalBench, JavaLoad, Report
from benches.runner.deployment import Deployment
from benches.runner.row import Sample

INTERVAL_SECONDS = 0.2


def observe(work: Callable[[], Report], deployment: Deployment, load: CaudalBench | JavaLoad, rate_unit: str) -> Sample:
    with deployment.measuring():
        report, costs = run_with_costs(work, deployment, load)
    records = report["records"]
    sample = {rate_unit: records / report["seconds"] if records else 0, "sustained": records == report.get("scheduled", records)}
    for name in ("p50", "p99", "p99.9"):
        if not records:
            # A system that is too slow to reach the first measured record has no finite latency.
            sample[name] = math.inf
        elif microseconds := report["latency_us"][name.replace(".", "")]:
            # Workloads that do not measure latency report 0.
            sample[name] = microseconds / 1000
    return sample | costs


def run_with_costs(work: Callable[[], Report], deployment: Deployment, load: CaudalBench | JavaLoad) -> tuple[Report, Sample]:
    """If the report says when its measurement started, only that period counts."""
    servers, compilers = deployment.servers, deployment.compilers
    pids = servers.pids

    def read() -> tuple[float, ...]:
        return time.time(), machine.cpu_seconds(pids), load.cpu_seconds(), machine.stat_seconds(compilers), *machine.disk_writes(servers.folder)

    readings, memory, done = [read()], 0, False
    pool = ThreadPoolExecutor(1)
    running = pool.submit(work)
    # An interrupt must not wait for the load before the servers are stopped.
    pool.shutdown(wait=False)
    while not done:
        done = bool(wait([running], INTERVAL_SECONDS).done)
        readings.append(read())
        memory = max(memory, machine.memory_bytes(pids))
    report = running.result()
    inside = [reading for reading in readings if 0 <= reading[0] - report.get("started_ms", 0) / 1000 <= report["seconds"]]
    windowed = len(inside) > 1
    first, *_, last = inside if windowed else readings
    elapsed, broker, client, compiling, writes, written = (after - before for before, after in zip(first, last))
    records = max(1, report["records"] * (elapsed / report["seconds"] if windowed else 1))
    return report, {
        "CPU": broker * 1e6 / records,
        "client CPU": client * 1e6 / records,
        "broker cores": broker / elapsed,
        "client cores": client / elapsed,
        "memory": memory / 1e6,
        "JIT cores": compiling / elapsed,
        "disk writes/s": writes / elapsed,
        "disk MB/s": written / 1e6 / elapsed,
    }
