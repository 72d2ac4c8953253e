"""Samples the CPU time and memory of servers and client, and the writes to their disk, during a run."""

import os
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, wait

from benches.compare import machine
from benches.compare.loads import CaudalBench, JavaLoad, Report
from benches.compare.servers import Servers

INTERVAL_SECONDS = 0.2
# Among the hundreds of threads of a saturated cluster, JIT compilers would get little time.
WARM_UP_NICE = -8


def observe(work: Callable[[], Report], servers: Servers, load: CaudalBench | JavaLoad, warming_up: bool) -> tuple[Report, dict[str, float]]:
    """Returns the report and the costs. If the report says when its measurement started, only that period counts."""
    pids = servers.pids
    compilers = machine.compiler_threads([*pids, load.process.pid] if isinstance(load, JavaLoad) else [])
    if warming_up:
        machine.set_priority(compilers, WARM_UP_NICE)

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
    machine.set_priority(compilers, os.nice(0))
    report = running.result()
    inside = [reading for reading in readings if 0 <= reading[0] - report.get("started_ms", 0) / 1000 <= report["seconds"]]
    windowed = len(inside) > 1
    first, *_, last = inside if windowed else readings
    elapsed, broker, client, compiling, writes, written = (after - before for before, after in zip(first, last))
    records = max(1, report["records"] * (elapsed / report["seconds"] if windowed else 1))
    return report, {
        "broker CPU": broker * 1e6 / records,
        "client CPU": client * 1e6 / records,
        "broker cores": broker / elapsed,
        "client cores": client / elapsed,
        "memory": memory / 1e6,
        "compiling": compiling / elapsed,
        "disk writes/s": writes / elapsed,
        "disk MB/s": written / 1e6 / elapsed,
    }
