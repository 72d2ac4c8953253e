"""The faults of a soak test. The seed fixes their order, victims and durations, but not what the brokers are doing at the time."""

import random
import shutil
import signal
import time
from collections import Counter

from tests.testbed import Broken, buckets
from tests.faults import mixed_load, netcuts
from tests.soak import log_load
from tests.soak.degraded import DegradedFaults
from tests.soak.sectors import BadSectors
from tests.soak.site import DEAD_AFTER, LOCAL_RETENTION
from tests.tiered import objects

OUTAGES = ("closed", "hanging", "lossy")
CUTS = ("cut", "unheard", "deaf", "peers", "bridge", "lossy")


def last_committed(paths):
    """Of one partition's uploads, the last but one, unless it may be an orphan. The last one shows that its number was committed."""
    paths = sorted(paths)
    numbers = [objects.RECORDS.search(path).groups()[:3] for path in paths]
    return paths[-2] if len(paths) > 1 and numbers.count(numbers[-2]) == 1 else None


class Faults:
    """The first broker, the survivor, is never wiped or removed. Once `spares_survivor` is set, it and the copies are not killed."""

    def __init__(self, site, seed, copies, wait_for_progress):
        self.site, self.cluster, self.rng, self.copies = site, site.cluster, random.Random(seed), copies
        self.survivor, self.spares_survivor, self.counts = site.cluster.brokers[0], False, Counter()
        # The original contents of the deleted objects, by name.
        self.deleted = {}
        self.degraded = DegradedFaults(site, self.rng, wait_for_progress)
        self.sectors = BadSectors(site, self.rng, wait_for_progress)

    def round(self):
        """Each kind of fault, in a random order. A round adds one broker to the four, and removes one."""
        kinds = [self.kill, self.kill, self.pause, self.pause, self.partition, self.partition, self.partition, self.absence]
        kinds += [self.wipe, self.add, self.remove, self.outage, self.delete_objects, self.kill_all, self.kill_copies]
        kinds += self.degraded.kinds() + self.sectors.kinds()
        return self.rng.sample(kinds, len(kinds))

    def inject(self, fault):
        """Returns what happened, or None if this kind is over."""
        if self.spares_survivor and fault in (self.kill_all, self.kill_copies):
            return None
        self.counts[fault.__name__] += 1
        # Losing a second copy of the data before the first one is replaced would excuse a loss.
        # Likewise, a broker that half works may stop the clients only if another one has yet to recover.
        if fault in (self.wipe, self.remove, self.add, self.delete_objects, self.kill_copies, *self.degraded.kinds(), *self.sectors.kinds()):
            self.cluster.wait_until_well()
        is_brief = fault in (self.kill, self.kill_all, self.pause, self.partition, self.wipe)
        state = self.site.gateway.state = self.rng.choice(OUTAGES) if is_brief and self.rng.random() < 0.3 else "up"
        try:
            return fault() + ("" if state == "up" else f", while the bucket is {state}")
        finally:
            self.site.gateway.state = "up"

    def victim(self, may_be_survivor):
        return self.rng.choice(self.cluster.brokers[0 if may_be_survivor else 1 :])

    def sleep(self, shortest, longest):
        time.sleep(seconds := self.rng.uniform(shortest, longest))
        return f"{seconds:.0f} s"

    def kill_for(self, brokers, shortest, longest):
        for broker in brokers:
            broker.kill()
        duration = self.sleep(shortest, longest)
        self.cluster.start(brokers)
        return f"kill {', '.join(str(broker.node) for broker in brokers)} for {duration}"

    def kill(self):
        return self.kill_for(list(dict.fromkeys(self.victim(not self.spares_survivor) for _ in range(self.rng.choice((1, 1, 2))))), 0, 8)

    def kill_all(self):
        return self.kill_for(self.cluster.brokers, 0, 3)

    def absence(self):
        """Long enough for the others to begin recreating its replicas."""
        return self.kill_for([self.victim(False)], DEAD_AFTER, DEAD_AFTER + 15)

    def kill_copies(self):
        for process in self.copies:
            process.kill()
            process.start()
        return "kill the lake, the standby and its copy"

    def pause(self):
        broker = self.victim(True)
        broker.process.send_signal(signal.SIGSTOP)
        duration = self.sleep(1, 15)
        broker.process.send_signal(signal.SIGCONT)
        return f"pause {broker.node} for {duration}"

    def partition(self):
        broker, kind = self.victim(True), self.rng.choice(CUTS)
        host = self.site.host_of[broker]
        host.cut(**netcuts.rules(kind, host, [self.site.host_of[member] for member in self.cluster.brokers]))
        duration = self.sleep(4, 20)
        if not host.heal()["dropped"]:
            raise Broken(f"the partition of {broker.node} ({kind}) dropped nothing")
        return f"partition {broker.node} ({kind}) for {duration}"

    def outage(self):
        self.site.gateway.state = state = self.rng.choice(OUTAGES)
        return f"the bucket is {state} for {self.sleep(20, 40)}"

    def delete_objects(self):
        """One new object of each partition. Local retention is suspended meanwhile, so that the replicas still have its records."""
        topic, written = self.cluster.json("topic", "describe", log_load.TOPIC)["topics"][0], self.site.gateway.written
        self.cluster.must("topic", "alter", log_load.TOPIC, "--set", "local.retention.ms=1h")
        earlier, paths = written.copy(), set()

        def new_object(partition):
            path = last_committed(it for it in written.copy() if f"/{topic['topic_id']}/{partition}/" in it and objects.RECORDS.search(it))
            return path not in earlier and path

        for partition in range(len(topic["partitions"])):
            paths.add(path := self.cluster.wait_until(f"partition {partition} has a new object", lambda at=partition: new_object(at), 1))
            name = path.removeprefix(f"/{buckets.BUCKET}/")
            self.deleted[name] = objects.request(self.site.bucket, "GET", name)
            written.remove(path)
            objects.request(self.site.bucket, "DELETE", name)
        began = time.monotonic()
        self.cluster.must("topic", "alter", log_load.TOPIC, "--set", LOCAL_RETENTION)
        self.cluster.wait_until(f"the brokers upload {sorted(paths)} again", lambda: paths <= written, 1)
        return f"delete {len(paths)} objects, which are uploaded again after {time.monotonic() - began:.0f} s"

    def wipe(self):
        """Half of the time, a broker is killed during the takeover."""
        broker = self.victim(False)
        old = broker.node
        broker.kill()
        shutil.rmtree(broker.data)
        broker.start()
        self.sleep(0, 1)
        return f"wipe {old}, which becomes {broker.node}" + (f", and {self.kill_for([self.victim(False)], 0, 2)}" if self.rng.random() < 0.5 else "")

    def add(self):
        """Returns when balancing has begun, so that the next fault meets moving replicas."""
        broker = self.site.add_broker()

        def has_replicas():
            return any(node["node_id"] == broker.node and node["replicas"] for node in self.cluster.json("cluster", "nodes")["nodes"])

        self.cluster.wait_until(f"the balancer moves replicas to {broker.node}", has_replicas, 1)
        return f"add {broker.node}"

    def remove(self):
        """A broker that runs, or one that never returns. If three others remain, they must replace that one before the command."""
        broker, is_dead = self.victim(False), self.rng.random() < 0.5
        self.cluster.brokers.remove(broker)
        self.site.stack.callback(broker.close)
        if is_dead:
            broker.kill()
            self.cluster.wait_until(f"the replicas of {broker.node} are recreated", lambda: self.is_repaired(broker), 2)
        self.cluster.must("cluster", "remove", str(broker.node), "--yes", "--timeout", "60s")
        self.cluster.wait_until(f"{broker.node} has left", lambda: broker.ended() and broker.node not in mixed_load.members(self.cluster), 1)
        return f"remove {broker.node}" + (", which was dead" if is_dead else "")

    def is_repaired(self, dead):
        return not any(dead.node in nodes for nodes in mixed_load.placements(self.cluster, log_load.TOPIC, log_load.TABLE))
