"""The workloads that read what is not in the page cache: replays, the scrub, and a backlog in a long run."""

import subprocess
import time
from contextlib import suppress

from benches.cloud import load as loads
from benches.cloud.load import RECORD_BYTES, WARM_UP_SECONDS, Load, Period
from benches.cloud.writes import disturbed
from benches.compare.light import topics
from benches.runner.deployment import Deployment
from benches.runner.row import Sample
from tests.testbed import PATIENCE, Broken

MEGABYTE = 10**6
# Partitions in each request that fills a topic.
FILL_WIDTH = 4
# A replay must read at least this share of its bytes from the disk. Records that were written since the eviction are cached.
UNCACHED_SHARE_MIN = 0.7
# For the live load before a replay begins.
ALONE_SECONDS_MAX = 3
SCRUBBED_PARTITIONS, SCRUBBED_MEGABYTES = 4, 160
# For each partition of the long run. The backlog begins far enough from the start of the log that retention does not overtake it.
SEGMENT_BYTES, RETENTION_BYTES, BACKLOG_BYTES = 4 * MEGABYTE, 16 * MEGABYTE, 10 * MEGABYTE


def uncached_topic(deployment: Deployment, partitions: int, megabytes_each: int) -> str:
    """Brokers that serve several runs fill the topic only for the first."""
    topic = f"uncached-{partitions}-{megabytes_each}"
    if topic not in deployment.light.topics:
        deployment.create_lasting_topic(topic, partitions)
        loads.fill(deployment, topic, partitions * megabytes_each * MEGABYTE, width=FILL_WIDTH)
    deployment.evict()
    return topic


def replay(deployment: Deployment, topic: str, partitions: int, seconds: float, offset: int = 0) -> float:
    """Reads each partition on a connection of its own, to its end or for `seconds`. Returns MB/s."""
    before = deployment.disk_counts()
    with deployment.light.client(topic, {"readers": partitions, "from": offset, "once": 1, "seconds": seconds}) as client:
        report = deployment.light.report(client, seconds)
    from_disk = deployment.disk_counts().read_bytes - before.read_bytes
    if from_disk < UNCACHED_SHARE_MIN * report["replayed_bytes"]:
        raise Broken(f"the eviction failed: only {from_disk:,.0f} of {report['replayed_bytes']:,.0f} replayed bytes came from the disk")
    return report["replayed_bytes"] / MEGABYTE / report["seconds"]


def replay_alone(partitions: int, megabytes_each: int, deployment: Deployment, seconds: float) -> Sample:
    topic = uncached_topic(deployment, partitions, megabytes_each)
    with deployment.measuring():
        period = Period(deployment)
        rate = replay(deployment, topic, partitions, seconds)
        return period.end().costs | {"MB/s": rate}


def while_replaying(load: Load, partitions: int, megabytes_each: int, deployment: Deployment, seconds: float) -> Sample:
    topic = uncached_topic(deployment, partitions, megabytes_each)
    return disturbed(load, deployment, min(seconds, ALONE_SECONDS_MAX), lambda: {"replay MB/s": replay(deployment, topic, partitions, seconds)})


def while_scrubbing(load: Load, deployment: Deployment, seconds: float) -> Sample:
    uncached_topic(deployment, SCRUBBED_PARTITIONS, SCRUBBED_MEGABYTES)

    def scrub() -> Sample:
        period = Period(deployment)
        with deployment.caudal.cluster.caudal("cluster", "scrub", stdout=subprocess.DEVNULL) as command:
            with suppress(subprocess.TimeoutExpired):
                if code := command.wait(seconds):
                    raise Broken(f"caudal cluster scrub exited with {code}")
            command.kill()
        return {"scrub MB/s": period.end().costs["disk reads"]}

    return disturbed(load, deployment, seconds, scrub)


def at_retention_limit(load: Load, deployment: Deployment, seconds: float) -> Sample:
    """Halfway through, the page cache is emptied, and readers drain a backlog until each has reached its partition's end."""
    port = deployment.servers.ports[0]
    partitions = range(load.partitions)
    topic = deployment.create_topic(load.partitions, f"segment.bytes={SEGMENT_BYTES}", f"retention.bytes={RETENTION_BYTES}")
    loads.fill(deployment, topic, load.partitions * (RETENTION_BYTES + SEGMENT_BYTES), width=FILL_WIDTH)
    with deployment.measuring(), loads.running(deployment, topic, load) as trace:
        whole = Period(deployment)
        alone = Period(deployment).end(seconds / 2)
        offset = min(topics.offsets(port, topic, partitions)) - BACKLOG_BYTES // RECORD_BYTES
        deployment.evict()
        # The eviction's own disturbance must be over.
        time.sleep(WARM_UP_SECONDS)
        during = Period(deployment)
        # Readers start at the beginning of a batch.
        rate = replay(deployment, topic, load.partitions, PATIENCE, offset - offset % loads.FILL_RECORDS)
        if during.end().seconds >= PATIENCE:
            raise Broken(f"the readers did not drain the backlog in {PATIENCE} s")
        whole.end(seconds)
    if min(topics.offsets(port, topic, partitions, topics.EARLIEST)) == 0:
        raise Broken("retention has not deleted records of every partition")
    undisturbed = {f"{metric} alone": value for metric, value in trace.during(alone).items() if metric != "sustained"}
    drain = {"replay MB/s": rate, "seconds": during.seconds, "p99 overall": trace.during(whole)["p99"]}
    return whole.costs | trace.during(during) | undisturbed | drain
