"""What the latency of `fleet` consists of, for Caudal and for a bare replicated log under the same load.

A preloaded library notes when one record in 53 passes through a socket or is synced, and `perf` records when the threads of the
brokers and the client run. Each record is followed through five stages:

  producer     from its due time until the producer sends it
  replication  until the replica that will complete its quorum has received it
  round        until that replica has synced it
  commit       until the leader sends it to the consumer
  consumer     until the consumer has received it

Each moment counts as what the thread that the record waits for was doing: running, waiting for a core, waiting for a sync, or idle.
An idle thread waits for a timer, such as the producer's linger, or for a thread that is not on the record's way.

Prints a line of JSON for each run, with the mean milliseconds of typical records (p40 to p60) and of slow ones (above p99).
`threads` is the mean number of traced threads in a state during those records' lives. If some wait while fewer run than there are
cores, a core has served another program or has been idle. Wake-ups by untraced threads are not recorded, so a wait for a core after
one counts as the sync or the idle time before it. Tracing itself takes CPU time: `fleet` measures the latency without it.

It needs a C compiler, a dynamically linked binary, and a `perf` that may record tracepoints. `bare_log.c` describes the bare log.
"""

import argparse
import json
import math
import os
import signal
import subprocess
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from unittest.mock import patch

from tests.testbed import Broken, lifeline

from . import fleet, trace_paths, trace_threads
from .arguments import add_caudal, add_count
from .brokers import TIMEOUT, output, running
from .results import Report, report
from .system import scratch
from .trace_paths import STAGES, Record
from .trace_threads import CORE, RUNNING, STATES, Threads

HERE = Path(__file__).parent

# `perf` attaches in the middle of these seconds, when the load's threads exist.
WARM_UP_SECONDS = 2
# The file is sparse, and a second at 100,000 records takes about 1 MB of it.
NOTES_BYTES = 1 << 30


def add_options(parser: argparse.ArgumentParser) -> None:
    add_caudal(parser)
    add_count(parser, "--seconds", 8, "seconds that each run traces")
    add_count(parser, "--repeats", 3, "runs of each system")
    add_count(parser, "--rate", 100_000, "records per second")
    fleet.add_settings(parser)


@contextmanager
def preloaded(traces: Path) -> Iterator[None]:
    """The processes that start meanwhile write to a new file of notes."""
    with (traces / "notes").open("wb") as notes:
        notes.truncate(NOTES_BYTES)
    with patch.dict(os.environ, LD_PRELOAD=str(traces / "shim.so"), TRACE_NOTES=notes.name):
        yield


def record_until_exit(load: subprocess.Popen[bytes], processes: Sequence[int], traces: Path) -> bytes:
    """Records the scheduler's events of these processes, and returns the load's output."""
    time.sleep(WARM_UP_SECONDS / 2)
    command = ["perf", *trace_threads.RECORD, f"--pid={','.join(map(str, processes))}", f"--output={traces / 'events'}"]
    with subprocess.Popen(command, preexec_fn=lifeline.tie) as perf:
        try:
            printed, _ = load.communicate(timeout=TIMEOUT)
        finally:
            perf.send_signal(signal.SIGINT)
    if load.returncode:
        raise Broken(f"the load exited with {load.returncode}")
    return printed


def run_caudal(options: argparse.Namespace, traces: Path) -> Report:
    with preloaded(traces), running(options, options.caudal, 3, options.set) as cluster:
        cluster.wait_until_well()
        arguments = f"{fleet.LOAD} --rate {options.rate} --warm-up {WARM_UP_SECONDS}s --duration {options.seconds}s --output json"
        load = cluster.caudal(*arguments.split(), stdout=subprocess.PIPE)
        printed = record_until_exit(load, [load.pid, *(broker.process.pid for broker in cluster.brokers)], traces)

    # The client's own figures check those of the trace.
    latency = json.loads(printed)["latency_us"]
    return {"system": "caudal", "client's p50, ms": latency["p50"] / 1000, "client's p99, ms": latency["p99"] / 1000}


def run_bare_log(options: argparse.Namespace, traces: Path) -> Report:
    with preloaded(traces), scratch(options) as directory:
        command = [str(part) for part in (directory / "bare_log", directory, options.rate, WARM_UP_SECONDS + options.seconds)]
        output(["cc", "-O2", "-Wall", "-pthread", "-o", command[0], str(HERE / "bare_log.c")])
        load = subprocess.Popen(command, stdout=subprocess.PIPE, preexec_fn=lifeline.tie)
        assert load.stdout
        record_until_exit(load, [int(process) for process in load.stdout.readline().split()], traces)
    return {"system": "bare log"}


def breakdown(records: Sequence[Record], threads: Threads) -> Report:
    """The mean milliseconds of these records in each state and stage, and the load on the cores during their lives."""
    followed = [record for record in records if record.steps]
    totals: dict[str, float] = defaultdict(float)
    for record in followed:
        for step in record.steps:
            for state, seconds in threads.states(step.threads, step.start, step.end):
                for name in ("total", state, step.stage):
                    totals[name] += seconds * 1000 / len(followed)

    load = threads.mean_counts([(record.due, record.due + record.latency) for record in records])
    return {
        "records": len(records),
        "followed": len(followed),
        "ms": {name: round(totals[name], 2) for name in ("total", *STATES, *STAGES)},
        "threads": {state: round(load[state], 2) for state in (RUNNING, CORE)},
    }


def summary(records: Sequence[Record], threads: Threads) -> Report:
    ordered = sorted(records, key=lambda record: record.latency)
    percent = len(ordered) // 100
    if not percent:
        raise Broken(f"only {len(ordered)} records were traced")

    places = {"p50": len(ordered) // 2, "p99": -percent, "max": -1}
    return {
        **{f"{name}, ms": round(ordered[place].latency * 1000, 2) for name, place in places.items()},
        "typical": breakdown(ordered[40 * percent : 60 * percent], threads),
        "slow": breakdown(ordered[-percent:], threads),
    }


def read(options: argparse.Namespace, traces: Path) -> tuple[list[Record], Threads]:
    notes = trace_paths.read_notes(traces / "notes")
    events = output(["perf", *trace_threads.SCRIPT, f"--input={traces / 'events'}"])
    records = trace_paths.records(notes, WARM_UP_SECONDS, WARM_UP_SECONDS + options.seconds)
    threads = Threads(events.splitlines(), trace_paths.syncs(notes))

    # On a busy machine, `perf` may attach after the warm-up. Until then every thread would look idle.
    attached = min((timeline.times[1] for timeline in threads.scheduled.values()), default=math.inf)
    return [record for record in records if record.due >= attached], threads


def run(options: argparse.Namespace) -> None:
    # In memory, so that the traces do not load the disk that is measured.
    with tempfile.TemporaryDirectory(prefix="caudal-trace-", dir="/dev/shm") as directory:
        traces = Path(directory)
        output(["cc", "-O2", "-Wall", "-shared", "-fPIC", "-o", str(traces / "shim.so"), str(HERE / "trace_shim.c")])
        for run_system in (run_caudal, run_bare_log) * options.repeats:
            report(run_system(options, traces) | summary(*read(options, traces)))
