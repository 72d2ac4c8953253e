"""Measures caudal-lake on one broker and a local directory, and prints lines of JSON. See benches/README.md."""

import argparse
import itertools
import json
import os
import random
import re
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing, redirect_stdout
from pathlib import Path

from benches.compare import machine
from lake.tests import duck
from lake.tests.harness import Lake, metric
from testbed import PATIENCE, Broken, Broker, free_ports, lifeline
from tests.engines.programs import Programs, print_logs

RECORD_BYTES, PARTITIONS, RECORDS_PER_COMMIT = 160, 4, 100
QUERY = "SELECT region, count(*), sum(units) FROM iceberg_scan({}) GROUP BY ALL ORDER BY ALL"
# By default, 100 snapshots are kept, and each for ten minutes, which is 60 commits. Here commits are far more frequent.
FREQUENT_COMMITS = 'commit_interval = "1ms"\nsnapshot_age_min = "1ms"\n[[table]]\ntopic = "{}"\n'

Figures = dict[str, object]


def sales() -> Iterator[bytes]:
    """Lines of JSON with nine fields, of which one is a timestamp and one is random text."""
    rng = random.Random(1)
    for number in itertools.count():
        line = (
            f'{{"id":{number},"at":"2026-03-06T19:{number // 60 % 60:02}:{number % 60:02}Z","customer":{rng.randrange(10**5)},'
            f'"product":"p{rng.randrange(1000)}","region":"r{rng.randrange(20)}","units":{rng.randint(1, 9)},'
            f'"total":{rng.randrange(10**4) / 100},"paid":true,"note":"{rng.randbytes(32).hex()}'
        )
        yield f'{line[: RECORD_BYTES - 2]}"}}\n'.encode()


def children_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def load_once(lake: Lake) -> tuple[float, float, int]:
    """The CPU seconds, the elapsed seconds and the peak resident bytes of a batch load."""
    cpu, began, peak = children_cpu_seconds(), time.monotonic(), 0
    program = lake.programs.start("lake", *lake.command("run", "--exit-at-end"))
    while program.process.poll() is None:
        # The peak that getrusage reports would include this script's memory, from before the exec.
        if found := re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{program.process.pid}/status").read_text()):
            peak = 1024 * int(found[1])
        time.sleep(0.01)
    if code := program.wait():
        raise Broken(f"caudal-lake exited with {code}")
    return children_cpu_seconds() - cpu, time.monotonic() - began, peak


def throughput(lake: Lake, options: argparse.Namespace) -> Figures:
    lake.broker.must("produce", lake.topic, stdin=b"".join(itertools.islice(sales(), options.records)))
    runs = []
    for repeat in range(options.repeats):
        copy = Lake(lake.broker, lake.programs, lake.topic, f"{lake.to}{repeat}")
        machine.settle()
        runs.append(load_once(copy))
        copy.wait_for("SELECT count(*), count(DISTINCT id) FROM t", (options.records, options.records))
    return {
        "records_per_cpu_second": sorted(round(options.records / cpu) for cpu, _, _ in runs),
        "records_per_second": sorted(round(options.records / seconds) for _, seconds, _ in runs),
        "peak_mb": sorted(round(peak / 1e6) for _, _, peak in runs),
    }


def freshness(lake: Lake, options: argparse.Namespace) -> Figures:
    """Each record is written just after a commit, so it waits for a whole interval."""
    program, delays = lake.programs.start("lake", *lake.command("run")), []
    for number in range(options.repeats + 1):
        began = time.monotonic()
        lake.produce({"id": number})
        lake.wait_for("SELECT max(id) FROM t", (number,))
        delays.append(round(time.monotonic() - began, 1))
    program.stop()
    return {"seconds_until_queryable": sorted(delays[1:])}


def query(lake: Lake) -> tuple[float, list[object]]:
    """The time and the result of the query on a new connection, which has nothing cached."""
    with lake.duckdb() as connection:
        began = time.perf_counter()
        rows = connection.execute(QUERY.format(duck.literal(lake.location))).fetchall()
        return time.perf_counter() - began, rows


def commit_often(lake: Lake, count: int) -> int:
    """Returns the largest number of live files on the way."""
    config, metrics = lake.programs.directory / "lake.toml", f"127.0.0.1:{free_ports(1)[0]}"
    config.write_text(FREQUENT_COMMITS.format(lake.topic))
    program, lines, files = lake.start("--config", config, "--metrics", metrics), sales(), 0
    producer = lake.programs.start("produce", lake.broker.binary, "produce", lake.topic, "-b", lake.broker.address, stdin=subprocess.PIPE)
    with producer.process.stdin as pipe:
        while (done := metric(metrics, "commits_total")) < count:
            pipe.write(b"".join(itertools.islice(lines, RECORDS_PER_COMMIT)))
            pipe.flush()
            deadline = time.monotonic() + PATIENCE
            while metric(metrics, "commits_total") <= done:
                program.must_be_running()
                if time.monotonic() > deadline:
                    raise Broken(f"no commit within {PATIENCE} s")
                time.sleep(0.005)
            files = max(files, int(metric(metrics, "live_files")))
    producer.wait()
    program.stop()
    lake.load("--config", config)
    return files


def commits(lake: Lake, options: argparse.Namespace) -> Figures:
    most = commit_often(lake, options.commits)
    compacted = Lake(lake.broker, lake.programs, lake.topic, f"{lake.to}-at-once")
    compacted.load("--commit-interval", "1h")
    machine.settle()
    runs = [(query(lake), query(compacted)) for _ in range(3 * options.repeats)]
    if any(ours[1] != theirs[1] for ours, theirs in runs):
        raise Broken("the two tables differ")
    seconds = [statistics.median(run[side][0] for run in runs) for side in (0, 1)]
    return {
        "commits": options.commits,
        "live_files": len(lake.table().scan().plan_files()),
        "live_files_at_most": most,
        "query_ms": round(1000 * seconds[0], 1),
        "compacted_files": len(compacted.table().scan().plan_files()),
        "compacted_query_ms": round(1000 * seconds[1], 1),
        "ratio": round(seconds[0] / seconds[1], 2),
    }


def main() -> None:
    measures = {measure.__name__: measure for measure in (throughput, freshness, commits)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("caudal", type=os.path.abspath)
    parser.add_argument("caudal_lake", type=os.path.abspath)
    parser.add_argument("--only", nargs="+", choices=measures, default=list(measures))
    parser.add_argument("--records", type=int, default=5_000_000, help="for throughput (default: %(default)s)")
    parser.add_argument("--commits", type=int, default=10_000, help="for commits (default: %(default)s)")
    parser.add_argument("--repeats", type=int, default=3)
    options = parser.parse_args()
    os.environ["CAUDAL_LAKE_BIN"] = options.caudal_lake
    with tempfile.TemporaryDirectory() as scratch:
        directory = Path(scratch)
        print(json.dumps({"machine": machine.describe(directory)}), flush=True)
        with closing(Broker(options.caudal, directory / "data", directory / "broker.log")) as broker, closing(Programs(None, directory)) as programs:
            try:
                broker.start()
                for name in options.only:
                    lake = Lake(broker, programs, name, f"{scratch}/{name}")
                    lake.create(PARTITIONS)
                    with redirect_stdout(sys.stderr):
                        figures = measures[name](lake, options)
                    print(json.dumps({"measure": name, **figures}), flush=True)
            except Broken as failure:
                print_logs(directory)
                sys.exit(f"FAILED: {failure}")


if __name__ == "__main__":
    lifeline.main(main)
