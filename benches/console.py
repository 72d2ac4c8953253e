"""Measures the web console: its assets and idle memory, the time for each page of a large cluster, and the lag of the live tail.

Half of the partitions are in one topic, and the others in topics of ten; all have one replica. Each group has offsets in one small
topic. Times are taken over HTTP, so they exclude a browser's rendering. Prints lines of JSON; a triple is the median, the minimum
and the maximum.
"""

import argparse
import html
import re
import subprocess
import sys
import time
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urljoin

from benches.figures.measurements.arguments import add_caudal, add_count, program
from benches.figures.measurements.brokers import TIMEOUT, Cluster, running
from benches.figures.measurements.results import Report, report, spread
from testbed import Broken, lifeline

PAGES = [
    *("", "topics", "topics?sort=size", "groups", "groups?sort=lag", "group?id=group-0", "transactions"),
    *(f"topics/{topic}{page}" for topic in ("small-0", "large") for page in ("", "/partitions", "/groups", "/settings")),
]
# As in the console's script.
POLL_SECONDS = 1
# Brokers sample their statistics every 10 s.
SETTLE_SECONDS = 21

_DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def get(cluster: Cluster, path: str) -> bytes:
    with _DIRECT.open(urljoin(cluster.brokers[0].ready["console"], path), timeout=TIMEOUT) as response:
        body: bytes = response.read()
        return body


def idle(options: argparse.Namespace) -> Report:
    """Memory is RssAnon. `baseline` is a release without a console, and so also without its statistics."""
    memory: dict[str, float] = {}
    binaries = {"off": (options.caudal, ["console.mode=off"]), "baseline": (options.baseline, []), "on": (options.caudal, [])}
    for name, (binary, settings) in binaries.items():
        if not binary:
            continue
        with running(options, binary, 1, settings) as cluster:
            time.sleep(SETTLE_SECONDS)
            memory[name] = round(cluster.brokers[0].memory_kib() / 1024, 2)
            if name == "on":
                assets = set(re.findall(r'"(/ui/assets/[^"]+)"', get(cluster, "").decode()))
                asset_bytes = sum(len(get(cluster, asset)) for asset in assets)
                memory["after_a_visit"] = round(cluster.brokers[0].memory_kib() / 1024, 2)
    return {"asset_bytes": asset_bytes, "idle_memory_mib": memory}


def populate(cluster: Cluster, partitions: int, groups: int) -> None:
    small = [f"small-{number}" for number in range(max(1, partitions // 20))]
    cluster.must("topic", "create", "large", "-r", "1", "-p", str(max(1, partitions - 10 * len(small))))
    for first in range(0, len(small), 100):
        cluster.must("topic", "create", *small[first : first + 100], "-r", "1", "-p", "10")
    cluster.wait_until_well()
    for topic in ("large", "small-0"):
        cluster.must("produce", topic, "-f", r"%k %v\n", stdin=b"".join(b'%d {"id":%d}\n' % (n, n) for n in range(20_000)))

    def create_group(number: int) -> None:
        cluster.must("group", "seek", f"group-{number}", "--to", "start", "--topic", small[number % len(small)], "--execute")

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(create_group, range(groups)))
    time.sleep(SETTLE_SECONDS)


def page_times(cluster: Cluster, loads: int) -> Iterator[Report]:
    for page in PAGES:
        times = []
        for _ in range(loads):
            since = time.monotonic()
            size = len(get(cluster, page))
            times.append((time.monotonic() - since) * 1000)
        yield {"page": f"/ui/{page}", "ms": spread(times), "bytes": size}


def tail_lag(cluster: Cluster, seconds: int) -> Report:
    """From writing a record to the stdin of `caudal produce` until a poll returns it, at 20 records a second."""

    def cursor(page: str) -> str:
        return html.unescape(re.findall(r'data-cursor="([^"]+)"', page)[0])

    def produce() -> None:
        with cluster.caudal("produce", "small-0", stdin=subprocess.PIPE, bufsize=0) as producer:
            assert producer.stdin
            for _ in range(20 * seconds):
                time.sleep(0.05)
                producer.stdin.write(b"sent-%d\n" % time.monotonic_ns())

    position, lags = cursor(get(cluster, "topics/small-0").decode()), list[float]()
    with ThreadPoolExecutor(1) as pool:
        producing, is_last = pool.submit(produce), False
        while not is_last:
            is_last, since = producing.done(), time.monotonic()
            page = get(cluster, f"topics/small-0/tail?cursor={position}").decode()
            lags += [(time.monotonic_ns() - int(sent)) / 1e6 for sent in set(re.findall(r"sent-(\d+)", page))]
            position = cursor(page)
            time.sleep(max(0, since + POLL_SECONDS - time.monotonic()))
    if len(lags) != 20 * seconds:
        raise Broken(f"the live tail returned {len(lags)} of {20 * seconds} records")
    return {"live_tail_lag_ms": spread(lags), "records": len(lags)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_caudal(parser)
    add_count(parser, "--partitions", 10_000, "partitions")
    add_count(parser, "--groups", 1000, "consumer groups")
    add_count(parser, "--brokers", 3, "brokers, which share the partitions; each needs two open files per partition")
    add_count(parser, "--loads", 20, "loads of each page")
    add_count(parser, "--tail-seconds", 20, "duration of the live tail")
    parser.add_argument("--baseline", type=program, metavar="CAUDAL", help="a release without a console, for its idle memory")
    parser.add_argument("--dir", help="a directory for the brokers' data (default: TMPDIR)")
    parser.set_defaults(measurement="console")
    options = parser.parse_args()
    try:
        report(idle(options))
        with running(options, options.caudal, options.brokers) as cluster:
            cluster.flags = ["--timeout", "120s"]
            populate(cluster, options.partitions, options.groups)
            for times in page_times(cluster, options.loads):
                report(times)
            report(tail_lag(cluster, options.tail_seconds))
    except (Broken, OSError) as error:
        sys.exit(f"error: {error}")


if __name__ == "__main__":
    lifeline.main(main)
