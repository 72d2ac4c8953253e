"""The faults that leave every broker running. Each lasts until all clients have made progress in spite of it."""

import json
import re
import time

from benches.cloud.volumes import FROZEN
from tests.testbed import Broken, wait_until
from tests.soak import disks
from tests.soak.slow_readers import SlowReaders

# The directions in which a cable drops the packets of one peer, and its other rules.
LINKS = {"both ways": (("in", "out"), {}), "one way": (("in",), {}), "large packets": (("in", "out"), {"mtu": 1400})}
# Some of the faults outlast the brokers' `stall_timeout_ms` of 30 s.
SECONDS_MIN, SECONDS_MAX = 10, 40


class DegradedFaults:
    """`wait_for_progress` returns which client was the last to make progress."""

    def __init__(self, site, rng, wait_for_progress):
        self.site = site
        self.cluster = site.cluster
        self.rng = rng
        self.wait_for_progress = wait_for_progress
        self.readers = SlowReaders(site)

    def kinds(self):
        return [self.broken_link, self.broken_link, self.frozen_disk, self.throttled_disk, self.slow_readers]

    def endure(self, diagnosis=None):
        """Keeps the fault for a random time, and until health reports it. Only progress after that counts."""
        began = time.monotonic()
        seconds = self.rng.uniform(SECONDS_MIN, SECONDS_MAX)
        reported = ""
        if diagnosis:
            self.wait_for_diagnosis(diagnosis)
            reported = f"reported after {time.monotonic() - began:.0f} s; "
        time.sleep(max(0, began + seconds - time.monotonic()))
        slowest = self.wait_for_progress()
        self.site.check_memory()
        return f"for {time.monotonic() - began:.0f} s ({reported}last to continue: {slowest})"

    def wait_for_diagnosis(self, pattern):
        report = ""

        def is_reported():
            nonlocal report
            _, output, report = self.cluster.run("cluster", "health", "--json")
            for problem in json.loads(output or "{}").get("problems", []):
                report += "{kind} {subject}: {text}\n".format(**problem)
            return re.search(pattern, report)

        wait_until(f"health reports {pattern}", is_reported, seconds=self.cluster.patience, interval=1, details=lambda: report)

    def broken_link(self):
        broker, peer = self.rng.sample(self.cluster.brokers, 2)
        kind = self.rng.choice(list(LINKS))
        directions, rules = LINKS[kind]
        host = self.site.host_of[broker]
        lower, higher = sorted([broker.node, peer.node])
        host.cut(**dict.fromkeys(directions, [self.site.host_of[peer].address]), **rules)
        outcome = self.endure(f"link-broken .*node {lower} and node {higher} are running")
        if not host.heal()["dropped"]:
            raise Broken(f"the link between {broker.node} and {peer.node} ({kind}) dropped nothing")
        return f"break the link between {broker.node} and {peer.node} ({kind}) {outcome}"

    def frozen_disk(self):
        broker = self.rng.choice(self.cluster.brokers)
        with disks.limited(self.site.volume_of(broker), FROZEN):
            outcome = self.endure(f"stalled node {broker.node}: |demoted node {broker.node}: disk-hung")
        return f"freeze the disk of {broker.node} {outcome}"

    def throttled_disk(self):
        broker = self.rng.choice(self.cluster.brokers)
        with disks.limited(self.site.volume_of(broker), disks.THROTTLED):
            outcome = self.endure()
        return f"throttle the disk of {broker.node} {outcome}"

    def slow_readers(self):
        with self.readers.stalled() as count:
            outcome = self.endure()
        return f"stall {count} readers {outcome}"
