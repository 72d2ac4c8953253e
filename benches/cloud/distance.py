"""The workloads that copy one partition over a long distance: a migration, and a follower's catch-up."""

import subprocess
import time
from functools import partial

from benches.cloud import load as loads
from benches.cloud.load import RECORD_BYTES, Period
from benches.compare.light import topics
from benches.compare.servers import Caudal
from benches.runner.deployment import Deployment
from benches.runner.row import Sample
from tests.testbed import Broken, wait_until

# There is enough to copy for the whole run at this rate, which is about that of bare TCP.
BYTES_PER_SECOND = 90e6
BATCH_RECORDS = 256
SLOW_START_SECONDS = 0.5
POLL_SECONDS = 0.02


def migration(source: Deployment, seconds: float) -> Sample:
    """Both of the command's connections are delayed. The rate is that at which the target's high watermark advances."""
    topic = source.create_topic(1)
    loads.fill(source, topic, (seconds + SLOW_START_SECONDS) * BYTES_PER_SECOND, BATCH_RECORDS)
    [total] = topics.offsets(source.servers.ports[0], topic, [0])
    start = partial(Caudal, binary=source.caudal.binary)
    arguments = ("migrate", "--from", f"127.0.0.1:{source.servers.ports[0]}", "--once")
    with (
        source.site.deploy(source.turn, start) as target, source.measuring(), target.measuring(),
        target.caudal.cluster.caudal(*arguments, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as command,
    ):
        def copied() -> int:
            if command.poll():
                raise Broken(f"caudal migrate exited with {command.returncode}: {command.communicate()[1]}")
            return sum(topics.offsets(target.servers.ports[0], topic, [0]))

        try:
            wait_until("the first records are migrated", copied)
            time.sleep(SLOW_START_SECONDS)
            first = latest = copied()
            period = Period(target)
            while latest < total and time.monotonic() < period.began + seconds:
                latest = copied()
            period.end()
        finally:
            command.kill()
    if latest == first:
        raise Broken("the migration made no progress that could be measured; raise --seconds")
    return period.costs | {"MB/s": (latest - first) * RECORD_BYTES / 1e6 / period.seconds}


def catch_up(deployment: Deployment, seconds: float) -> Sample:
    """From the moment at which a restarted follower is ready until it is in sync."""
    cluster = deployment.caudal.cluster
    topic = deployment.create_topic(1)
    leader = cluster.leader(topic, 0)
    controller = cluster.control_leader()
    follower = next(broker for broker in cluster.brokers if broker not in (leader, controller))

    def is_in_sync() -> bool:
        [partition] = leader.json("cluster", "partitions", topic)["partitions"]
        return any(replica["in_step"] for replica in partition["replicas"] if replica["node_id"] == follower.node)

    follower.kill()
    leader_port = deployment.servers.ports[cluster.brokers.index(leader)]
    loads.fill(deployment, topic, seconds * BYTES_PER_SECOND, BATCH_RECORDS)
    cluster.wait_until("the follower is out of sync", lambda: not is_in_sync())
    [records] = topics.offsets(leader_port, topic, [0])
    with deployment.measuring():
        deployment.caudal.start([follower])
        period = Period(deployment)
        cluster.wait_until("the follower is in sync", is_in_sync, POLL_SECONDS)
        period.end()
    return period.costs | {"MB/s": records * RECORD_BYTES / 1e6 / period.seconds, "seconds": period.seconds}
