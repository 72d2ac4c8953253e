"""Profiles of a measurement."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from benches.compare import machine
from benches.figures.measurements.brokers import output
from tests.testbed import wait_until

REPORT_LINES = 80
# From the creation of its file until perf takes samples.
START_SECONDS = 0.3


@contextmanager
def profiling(stem: Path, pids: list[int]) -> Iterator[None]:
    """Writes STEM.perf, and to STEM.txt the top of its report for `pids`, to which the caller may add meanwhile."""
    data = Path(f"{stem}.perf")
    data.unlink(missing_ok=True)
    with machine.recording(data):
        wait_until("perf records", lambda: data.exists() and data.stat().st_size)
        time.sleep(START_SECONDS)
        yield

    report = ["perf", "report", "-i", str(data), "--stdio", "--quiet", "--no-children", "-g", "none", "--percentage", "relative"]
    report += ["--pid", ",".join(map(str, pids))]
    parts = []
    for order in ("comm", "comm,symbol"):
        lines = [line[:200].rstrip(" -") for line in output([*report, "--sort", order]).splitlines() if line.strip()]
        parts.append("\n".join(lines[:REPORT_LINES]))
    Path(f"{stem}.txt").write_text("\n\n".join(parts) + "\n")
