"""Measures backup, restore and migration against synced produce throughput, and prints a line of JSON. See benches/README.md."""

import argparse
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, closing
from pathlib import Path

from benches.compare import machine
from benches.compare.packages import ROOT
from benches.compare.servers import Caudal
from testbed import Broken, buckets, lifeline

TOPIC, RECORD_BYTES = "events", 1024


def measure(servers: Caudal, *arguments: str) -> tuple[float, int]:
    """Runs a command. Returns its seconds, and its peak memory in bytes."""
    machine.settle()
    with tempfile.TemporaryFile() as log:
        began = time.monotonic()
        child = servers.cluster.caudal(*arguments, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        _, status, usage = os.wait4(child.pid, 0)
        seconds, child.returncode = time.monotonic() - began, os.waitstatus_to_exitcode(status)
        if child.returncode != 0:
            log.seek(0)
            raise Broken(f"caudal {' '.join(arguments)} exited with {child.returncode}:\n{log.read().decode()[-2000:]}")
    return seconds, usage.ru_maxrss * 1024


def ends(servers: Caudal) -> list[int]:
    partitions = servers.cluster.json("topic", "describe", TOPIC)["topics"][0]["partitions"]
    return [partition["high_watermark"] for partition in partitions]


def require_ends(copy: Caudal, expected: list[int]) -> None:
    if (found := ends(copy)) != expected:
        raise Broken(f"the copy's partitions end at {found}, and the source's at {expected}")


def repeat(options: argparse.Namespace) -> dict[str, tuple[float, int]]:
    results = {}
    with tempfile.TemporaryDirectory(dir=options.work) as scratch, ExitStack() as stack:
        backups = {"": os.path.join(scratch, "backup")}
        if options.minio:
            backups["_minio"] = stack.enter_context(buckets.minio(Path(scratch, "minio"), options.minio)).url

        def broker() -> closing[Caudal]:
            return closing(Caudal(Path(tempfile.mkdtemp(dir=scratch)), 1, options.caudal.resolve()))

        with broker() as source:
            source.cluster.must("topic", "create", TOPIC, "-p", str(options.partitions))
            load = ("--topic", TOPIC, "--size", str(RECORD_BYTES), "--records", str(options.records), "--no-verify")
            results["produce"] = measure(source, "bench", "produce", *load)
            expected = ends(source)
            for suffix, backup in backups.items():
                results[f"backup{suffix}"] = measure(source, "backup", "create", backup)
            with broker() as target:
                results["migrate"] = measure(target, "migrate", "--from", f"127.0.0.1:{source.ports[0]}", "--once")
                require_ends(target, expected)
        for suffix, backup in backups.items():
            with broker() as target:
                results[f"restore{suffix}"] = measure(target, "backup", "restore", backup)
                require_ends(target, expected)
    return results


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("caudal", type=Path, help="the binary to measure")
    parser.add_argument("--records", type=int, default=2_000_000, help="of 1 KiB; default: %(default)s")
    parser.add_argument("--partitions", type=int, default=8, help="default: %(default)s")
    parser.add_argument("--repeats", type=int, default=3, help="default: %(default)s")
    parser.add_argument("--work", type=Path, default=ROOT / "target/compare", help="for data; default: target/compare")
    parser.add_argument("--minio", metavar="PROGRAM", help="also back up to a MinIO server, started with this program")
    options = parser.parse_args()
    if min(options.records, options.partitions, options.repeats) < 1:
        parser.error("--records, --partitions and --repeats must be 1 or more")
    return options


def main() -> None:
    options = parse()
    try:
        options.work.mkdir(parents=True, exist_ok=True)
        runs = [repeat(options) for _ in range(options.repeats)]
    except (Broken, OSError) as failure:
        sys.exit(f"error: {failure}")
    results = {
        command: {
            "mb_per_second": round(statistics.median(options.records * RECORD_BYTES / run[command][0] for run in runs) / 1e6),
            "share_of_produce": round(statistics.median(run["produce"][0] / run[command][0] for run in runs), 2),
            "peak_mb": round(max(run[command][1] for run in runs) / 1e6),
        }
        for command in runs[0]
    }
    for command in ("backup", "restore") if options.minio else ():
        share = statistics.median(run[command][0] / run[f"{command}_minio"][0] for run in runs)
        results[f"{command}_minio"]["share_of_directory"] = round(share, 2)
    print(json.dumps({"machine": machine.describe(options.work), **results}))


if __name__ == "__main__":
    lifeline.main(main)
