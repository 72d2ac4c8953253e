"""The live heap does not grow with the number of commits. Resident memory cannot show that, because it includes freed blocks."""

import json
import os
import socket
from pathlib import Path

import pytest

from lake.tests.harness import Lake, metric
from tests.testbed import PATIENCE, free_ports, waiting
from tests.engines.programs import output

PERIODS, KEYS = 4, 100
# A table's metadata is in memory, so its snapshots must reach their limit within the first period.
CONFIG = """
commit_interval = "10ms"
snapshot_age_min = "1ms"
snapshots_max = 5
table = [{{topic = "{topic}"}}, {{topic = "{topic}", name = "upserts", mode = "upsert"}}]
"""


def heap(path):
    """The live bytes, and those that the allocator holds."""
    with socket.socket(socket.AF_UNIX) as probe:
        probe.settimeout(PATIENCE)
        probe.connect(str(path))
        return tuple(map(int, probe.makefile().read().split()))


def growth(lake, tmp_path, commits):
    """By how many bytes the live heap grows during half of these commits."""
    library, probe, config = (tmp_path / name for name in ("live_heap.so", "heap", "lake.toml"))
    output("cc", "-shared", "-fPIC", "-pthread", "-o", library, Path(__file__).with_name("live_heap.c"))
    config.write_text(CONFIG.format(topic=lake.topic))
    metrics = f"127.0.0.1:{free_ports(1)[0]}"
    # Freed blocks in the caches of threads would count as live.
    counting = {"LD_PRELOAD": str(library), "LIVE_HEAP_SOCKET": str(probe), "GLIBC_TUNABLES": "glibc.malloc.tcache_count=0"}
    lake.programs.start("lake", *lake.command("run", "--config", config, "--metrics", metrics), env=lake.environment() | counting)

    def commit(step):
        """Commits ten records to both tables."""
        numbers = range(10 * step, 10 * step + 10)
        lake.produce(*({"n": n, "text": json.dumps([n] * 5)} for n in numbers), keys=[n % KEYS for n in numbers])
        waiting.wait_until("the records are committed", lambda: metric(metrics, "records_committed_total") == 2 * numbers.stop, interval=0.02)
        return heap(probe)

    # Buffers come and go, but a leak raises the minimum.
    steps, minima = commits // PERIODS // 2, []
    for period in range(PERIODS):
        live, held = zip(*(commit(period * steps + step) for step in range(steps)))
        minima.append(min(live))
        print(f"after {metric(metrics, 'commits_total'):.0f} commits: at least {min(live)} live bytes, at most {max(held)} in the allocator")
    assert minima[0] > 0, "the probe counts nothing"
    return minima[-1] - minima[1]


@pytest.mark.skipif(not os.environ.get("CAUDAL_LONG"), reason="takes minutes; set CAUDAL_LONG")
def test_commits_and_maintenance_leak_no_memory(lake, tmp_path):
    lake.create()
    assert growth(lake, tmp_path, 2400) < 100_000


def test_manifests_do_not_leak_the_names_of_partition_fields(lake, tmp_path):
    lake = Lake(lake.broker, lake.programs, lake.topic, str(tmp_path / "lake"))
    lake.create()
    lake.load()
    # A long name makes this leak visible within a few commits.
    first = Path(lake.location, "metadata/v1.metadata.json")
    first.write_text(first.read_text().replace("_src_time_day", "day" * 10_000))
    assert growth(lake, tmp_path, 64) < 500_000
