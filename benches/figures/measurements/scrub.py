"""How fast a broker reads its disk to find damage, and how that affects producers.

One broker with --gib of records. `caudal bench produce` writes as fast as it can, two seconds at a time, before, during and
after a scrub. Prints one line of JSON: MiB/s of the scrub, the hours that it needs for 100 GB, the median throughput of
producers in MiB/s in each phase, and by how many percent it is lower during the scrub.
"""

import argparse
import time
from concurrent.futures import ThreadPoolExecutor
from statistics import median

from .arguments import add_caudal, add_count, add_settings
from .brokers import Cluster, running
from .results import report
from .system import MIB, evict

# What is written is removed soon, so that the scrub reads the same amount whatever is written.
HOT = ("-c", "segment.bytes=67108864", "-c", "retention.bytes=134217728")
SCRUB_SECONDS_MAX = 7 * 24 * 3600


def add_options(parser: argparse.ArgumentParser) -> None:
    add_caudal(parser)
    parser.add_argument("--gib", type=float, default=2, help="how much is scrubbed (default: 2)")
    add_count(parser, "--windows", 12, "two-second windows before and after the scrub")
    add_settings(parser)


def throughput(cluster: Cluster) -> float:
    return float(cluster.json("bench", "produce", "--topic", "hot", "--duration", "2s", "--no-verify")["mib_per_second"])


def scrub_bytes_per_second(cluster: Cluster) -> float:
    since = time.monotonic()
    read: int = cluster.json("cluster", "scrub")["nodes"][0]["bytes_read"]
    return read / (time.monotonic() - since)


def run(options: argparse.Namespace) -> None:
    # The pool outlives the broker, so that its task fails instead of waiting for an interrupted scrub.
    with ThreadPoolExecutor(1) as pool, running(options, options.caudal, 1, options.set) as cluster:
        cluster.patience = SCRUB_SECONDS_MAX
        cluster.must("topic", "create", "cold", "-p", "4")
        cluster.must("topic", "create", "hot", "-p", "4", *HOT)
        cluster.fill("cold", int(options.gib * MIB))
        evict(cluster.brokers[0].data)
        throughput(cluster)  # the first window creates segments
        before = [throughput(cluster) for _ in range(options.windows)]
        scrub = pool.submit(scrub_bytes_per_second, cluster)
        during = [throughput(cluster)]
        while not scrub.done():
            during.append(throughput(cluster))
        # The scrub ended within the last window.
        speed, during = scrub.result(), during[:-1] or during
        after = [throughput(cluster) for _ in range(options.windows)]
    phases = {"before": before, "during": during, "after": after}
    report(
        {
            "scrub_mib_per_second": round(speed / MIB, 1),
            "hours_for_100_gb": round(100e9 / speed / 3600, 2),
            "produce_mib_per_second": {name: round(median(windows), 1) for name, windows in phases.items()},
            "windows": len(during),
            "lower_by_percent": round(100 * (1 - median(during) / median(before + after)), 1),
        }
    )
