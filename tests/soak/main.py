"""A secured cluster grows from one broker and serves every kind of client at once, while its brokers, disks, network and bucket fail.

usage: tests/soak/run.sh MINUTES [SEED]

Every client must make progress after each fault. At the end the cluster must be healthy without a command, every view must contain
what checks.py requires, and resource use must have levelled off. After a failure, the directory with all logs and data is kept.
"""

import math
import os
import random
import shutil
import subprocess
import sys
import tempfile
import time
import traceback
from collections import Counter
from contextlib import ExitStack, closing
from pathlib import Path

from benches.cloud import models
from tests.testbed import Broken, lifeline, wait_until
from tests.testbed.environment import default_seed
from tests.faults import clients, mixed_load, network, transaction_check
from tests.soak import copies, delayed_load, growth, key_load, log_load, planted, slow_readers, views
from tests.soak.checks import Checks
from tests.soak.cloud_load import KinesisLoad, PubsubLoad
from tests.soak.faults import Faults
from tests.soak.http_load import HttpLoad
from tests.soak.queue_load import QueueLoad
from tests.soak.resources import Resources
from tests.soak.schema_load import SchemaLoad
from tests.soak.site import Site
from tests.soak.stream_group import StreamGroup

# Retention, tombstones and caches need about this long to reach their steady state.
LEVELLING_MINUTES = 30


class Soak:
    def __init__(self, site, seed):
        self.site, self.began = site, time.monotonic()
        self.log, self.queue, self.delayed = log_load.LogLoad(site), QueueLoad(site), delayed_load.DelayedLoad(site)
        self.producers = [self.log, self.queue, self.delayed, SchemaLoad(site), PubsubLoad(site), KinesisLoad(site), HttpLoad(site)]
        self.producers.append(key_load.KeyLoad(site))
        self.writes = {topic: writes for load in self.producers for topic, writes in load.writes.items()}
        self.topics = [*self.writes, log_load.TABLE, slow_readers.TOPIC, delayed_load.TARGET, delayed_load.WAITING, "__audit"]
        self.copies = [kind(site, list(self.writes)) for kind in (copies.Readers, copies.Lake, copies.Standby, copies.Backups, StreamGroup)]
        self.readers, self.lake, self.standby, *_ = self.copies
        self.faults = Faults(site, seed, [self.lake.program, self.standby.cluster.brokers[0], self.standby.program], self.wait_for_progress)

    def say(self, text):
        minutes, seconds = divmod(int(time.monotonic() - self.began), 60)
        print(f"{time.strftime('%H:%M:%S', time.gmtime())} {minutes:3}:{seconds:02} {text}", flush=True)

    def progress(self):
        for broker in (*self.site.cluster.brokers, *self.standby.cluster.brokers):
            if broker.ended():
                raise Broken(f"broker {broker.node} exited with {broker.process.returncode}:\n{broker.tail()}")
        for part in (*self.site.programs, *self.producers, *self.copies):
            part.check()
        return {name: count for load in (*self.producers, *self.copies) for name, count in load.progress().items()}

    def wait_for_progress(self):
        """Returns the counter that grew last, and after how long."""
        began, before = time.monotonic(), self.progress()
        stuck = list(before)

        def have_all_grown():
            now = self.progress()
            if remaining := [name for name in stuck if now[name] <= before[name]]:
                stuck[:] = remaining
            return not remaining

        def details():
            return f"{stuck}\n{self.site.cluster.run('cluster', 'health')[1].decode()}"

        wait_until("every client makes progress", have_all_grown, seconds=self.site.cluster.patience, interval=0.5, details=details)
        return f"{stuck[0]} after {time.monotonic() - began:.0f} s"

    def grow(self):
        self.say(f"one broker; last to begin: {self.wait_for_progress()}")
        for happened in growth.steps(self.site, self.topics):
            self.say(f"{happened}; last to resume: {self.wait_for_progress()}")

    def inject_faults(self, minutes):
        """Completes at least one round. Resources are sampled after the first third of the time, and after that round."""
        began, resources, rounds = time.monotonic(), None, 0
        while True:
            for fault in self.faults.round():
                elapsed = (time.monotonic() - began) / 60
                if rounds and elapsed >= minutes:
                    return resources
                if rounds and elapsed >= minutes / 3 and not resources:
                    resources = self.site.stack.enter_context(closing(self.watch_resources()))
                if happened := self.faults.inject(fault):
                    self.say(f"{happened}; last to resume: {self.wait_for_progress()}")
                    self.site.check_memory()
            rounds += 1
            for volume in self.site.volumes.values():
                volume.release_free_space()

    def watch_resources(self):
        self.faults.spares_survivor = True
        survivor = self.faults.survivor
        processes = {"broker": survivor.process, "standby broker": self.standby.cluster.brokers[0].process, "producer": self.log.producer.child}
        processes |= {program.name: program.process for program in (self.lake.program, self.standby.program, self.readers.grpc)}
        return Resources(processes, {"broker": survivor.data}, {"broker": lambda: self.site.cached_mib(survivor)})

    def healing_violations(self):
        cluster = self.site.cluster
        cluster.wait_until_well()
        alive = {broker.node for broker in cluster.brokers}
        cluster.wait_until("replaced brokers have retired", lambda: set(mixed_load.members(cluster)) == alive, 1)
        cluster.wait_until_well()
        yield from (f"the cluster reports that it is healthy, but {it}" for it in growth.under_replicated(cluster, self.topics))

    def take_views(self):
        door = self.site.door
        door.address = self.site.cluster.address
        for load in (*self.producers, *self.copies):
            load.finish()
        door.must("cluster", "scrub", "--timeout", "60s")
        source = views.View("cluster", views.read_topics(door, [*self.writes, log_load.TABLE]), offsets=views.read_offsets(door))
        found = [view for copy in self.copies for view in copy.views(source)]
        found[0].deliveries = self.delayed.deliveries
        source.deliveries = delayed_load.read_target(door, source.records)
        source.waiting = views.drain_queue(door)
        tiered_topics = [topic for topic, writes in self.writes.items() if writes.retention == math.inf and topic != key_load.COUNTERS]
        return [*found, *self.faults.sectors.views, source, copies.recover_from_bucket(self.site, tiered_topics, self.faults.deleted)]

    def history_violations(self, view):
        """`check-history` also checks the order and the acknowledged offsets of the plain records. Without one, it must fail."""
        plain = (record for record in view.records[log_load.TOPIC] if record.partition in log_load.PLAIN)
        lines, written = [f"{it.partition}\t{it.offset}\t{it.value}".encode() for it in plain], self.log.history.path.read_bytes()
        for scan, expected in ((lines, 0), (lines[1:], 1)):
            self.log.history.path.write_bytes(written + clients.as_scan(scan))
            done = subprocess.run([os.environ["CHECK_HISTORY"], self.log.history.path], capture_output=True, text=True)
            if done.returncode != expected:
                yield f"check-history exited with {done.returncode}, not {expected}: {done.stdout}"

    def run(self, minutes):
        self.grow()
        resources = self.inject_faults(minutes)
        violations = list(self.healing_violations())
        self.say(f"the cluster is healthy after {dict(self.faults.counts)}")
        self.say(f"the most memory that a broker had in a check was {self.site.memory_peak_mib} MiB")
        if len(list(self.site.memory_violations(limit_mib=1))) != len(self.site.cluster.brokers):
            violations.append("the check of memory_bytes does not notice a planted limit of 1 MiB")
        if resources:
            resources.close()
            resources.report()
        if resources and minutes >= LEVELLING_MINUTES:
            violations += resources.violations()
        else:
            print(f"resource use is not checked in runs of less than {LEVELLING_MINUTES} minutes")
        print(*violations, sep="\n", end="\n" if violations else "", flush=True)
        taken = self.take_views()
        checks = Checks(self.writes, self.log, self.queue, self.faults.deleted, taken[0])
        for view in taken:
            violations += checks.violations(view)
        sizes = (f"{view.name} {sum(map(len, view.records.values())):,}" for view in taken if view.began > -math.inf)
        self.say(f"checked {len(self.readers.scans)} cold reads, and the records of: {', '.join(sizes)}")
        violations += self.history_violations(taken[0])
        violations += [f"a valid write was rejected: {it}" for writes in self.writes.values() for it in writes.rejections[:10]]
        logs = [*self.site.directory.glob("*.log"), *self.site.directory.glob("*-*/broker1.log")]
        violations += [f"{log.name} reports a panic" for log in logs if b"panicked" in log.read_bytes()]
        if violations:
            raise Broken("\n".join(violations))
        transaction_check.self_test()
        self.say(f"the checks found all {planted.prove(checks, taken) + planted.prove_repairs(self.faults.sectors.repairs)} planted violations")
        acknowledged = {topic: len(writes.acknowledged_at) for topic, writes in self.writes.items()}
        self.say(f"passed: acknowledged {acknowledged}, transactions {dict(Counter(one.outcome for one in checks.transactions))}")


def main():
    if why := network.unusable():
        sys.exit(f"soak: {why}")
    models.isolate_mounts()
    binary, minutes = os.path.abspath(sys.argv[1]), int(sys.argv[2])
    seed = int(sys.argv[3]) if len(sys.argv) > 3 else default_seed()
    directory = Path(tempfile.mkdtemp(prefix="caudal-soak-"))
    print(f"soak: {minutes} minutes, seed {seed}, in {directory}", flush=True)
    random.seed(seed)
    os.chdir(directory)
    try:
        with ExitStack() as stack:
            Soak(Site(stack, binary, directory), seed).run(minutes)
    except Exception:
        traceback.print_exc()
        sys.exit(f"FAILED (seed {seed}); the logs are in {directory}")
    shutil.rmtree(directory)


if __name__ == "__main__":
    lifeline.main(main)
