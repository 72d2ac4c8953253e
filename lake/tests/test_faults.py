"""Three copies share an append table and an upsert table while they are killed, restarted and paused. No row is lost or duplicated."""

import itertools
import json
import os
import random
import signal
import time
from collections import Counter

from lake.tests.harness import metric
from tests.testbed import free_ports
from tests.engines.checks import check, say, wait_until
from tests.engines.load import Load

FAULTS = int(os.environ.get("CAUDAL_LAKE_FAULTS", "5"))
COPIES, PARTITIONS = 3, 3
KINDS = ["kill", "restart", "kill", "pause", *["kill"] * 6]
CONFIG = """
commit_interval = "300ms"
session_timeout = "1s"
snapshot_age_min = "1s"
snapshots_max = 20

[[table]]
topic = "{appends}"

[[table]]
topic = "{upserts}"
mode = "upsert"
"""


def records(appends, upserts):
    """Lines for `caudal produce`, with malformed records, tombstones, new columns, and longs that become doubles."""
    rng = random.Random(1)
    for n in itertools.count():
        value = json.dumps({"n": n, "total": n + 0.5 if n > 200 else n, f"field{n.bit_length()}": True})
        yield f"{appends.topic}\t{n}\t{value[:-1] if rng.random() < 0.02 else value}"
        yield f"{upserts.topic}\t{rng.randrange(1000)}\t{'' if rng.random() < 0.1 else value}"


def consume(lake):
    for line in lake.broker.must("consume", lake.topic, "-e", "-f", r"%p\t%o\t%k\t%v\n").splitlines():
        partition, offset, key, value = line.split(b"\t")
        yield int(partition), int(offset), key, value


class Copy:
    def __init__(self, lake, config, number):
        self.lake, self.config, self.name = lake, config, f"copy{number}"
        self.metrics = f"127.0.0.1:{free_ports(1)[0]}"
        self.start()

    def start(self):
        self.program = self.lake.start("--config", self.config, "--metrics", self.metrics, name=self.name)

    def commits(self):
        return metric(self.metrics, "commits_total")

    def wait_until_committing(self, after=0):
        wait_until(f"{self.name} is committing", lambda: self.commits() > after)


def inject(kind, victim, others):
    if kind == "pause":
        # It wakes up with records and files for partitions that others have continued.
        victim.program.process.send_signal(signal.SIGSTOP)
        wait_until("the others own all partitions", lambda: sum(metric(one.metrics, "partitions") for one in others), 2 * PARTITIONS)
        for other in others:
            other.wait_until_committing(other.commits())
        victim.program.process.send_signal(signal.SIGCONT)
    else:
        victim.program.stop(signal.SIGKILL if kind == "kill" else signal.SIGTERM)
        victim.start()


def check_appends(lake):
    good, bad = Counter(), Counter()
    for partition, offset, _, value in consume(lake):
        if value.endswith(b"}"):
            record = json.loads(value)
            good[partition, offset, record["n"], record["total"]] += 1
        else:
            bad[partition, offset, value] += 1
    assert good and bad
    check(f"{len(good):,} rows", Counter(lake.rows("_src_partition", "_src_offset", "n", "total")), good)
    check(f"{len(bad):,} errors", Counter(lake.sibling("_errors").rows("_src_partition", "_src_offset", "value")), bad)


def check_upserts(lake):
    newest = {key: (partition, offset, value) for partition, offset, key, value in consume(lake)}
    rows = Counter((partition, offset, json.loads(value)["total"]) for partition, offset, value in newest.values() if value)
    check(f"{len(rows):,} keys", Counter(lake.rows("_src_partition", "_src_offset", "total")), rows)


def test_no_row_is_lost_or_duplicated(lake, tmp_path):
    upserts, config, rng = lake.sibling("-keyed"), tmp_path / "lake.toml", random.Random(1)
    lake.create(PARTITIONS)
    upserts.create(PARTITIONS)
    config.write_text(CONFIG.format(appends=lake.topic, upserts=upserts.topic))
    produce = [lake.broker.binary, "produce", lake.topic, "-b", lake.broker.address, "--tombstone", "-f", r"%t\t%k\t%v\n"]
    load = Load(lake.programs, produce, records(lake, upserts), step=10)
    copies = [Copy(lake, config, number) for number in range(COPIES)]
    for number, kind in zip(range(FAULTS), itertools.cycle(KINDS)):
        victim, *others = copies
        victim.wait_until_committing()
        # Varies the step of the commit that the fault hits.
        time.sleep(rng.uniform(0, 0.3))
        inject(kind, victim, others)
        say(f"fault {number + 1} of {FAULTS}: {kind}")
        copies = [*others, victim]
    load.finish()
    for copy in copies:
        copy.program.stop()
    lake.load("--config", config)
    check_appends(lake)
    check_upserts(upserts)
