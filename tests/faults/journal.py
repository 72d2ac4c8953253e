"""Checks that a fault happens while the broker's journal is in use. Otherwise a run says nothing about it."""

import re
import urllib.request
from pathlib import Path

from tests.testbed import PATIENCE, Broken


def metric(broker, name):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://{broker.window}/metrics", timeout=PATIENCE) as page:
        return float(re.search(rf"^caudal_journal_{name} (\S+)", page.read().decode(), re.MULTILINE)[1])


def wait_until_in_use(broker):
    """Requires producers that write to several partitions."""
    before = metric(broker, "writes_total")
    broker.wait_until("writes go through the journal", lambda: metric(broker, "writes_total") > before, 0.02)


def wait_until_empty(broker):
    """An idle journal frees its disk space after a few seconds."""
    broker.wait_until("the journal is empty", lambda: metric(broker, "bytes") == 0)


def check_replayed(*brokers):
    """A failure of the power or of a write must never look like damage."""
    logs = "".join(Path(broker.log).read_text(errors="replace") for broker in brokers)
    if alarm := re.search(r".*the journal (is damaged|has records for).*", logs):
        raise Broken(f"a start reported a loss: {alarm[0]}")
    partitions = re.findall(r"replaying the journal partitions=(\d+)", logs)
    if not partitions:
        raise Broken("REJECTED: no start replayed the journal")
    print(f"replays of the journal: {len(partitions)}, for up to {max(map(int, partitions))} partitions", flush=True)
