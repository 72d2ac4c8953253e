"""The workloads that write: steadily, and while partitions are created or roll their segments."""

from collections.abc import Callable
from pathlib import Path

from benches.cloud import load as loads
from benches.cloud.load import RECORD_BYTES, Load, Period
from benches.compare.light import topics
from benches.runner.deployment import Deployment
from benches.runner.row import Sample
from tests.testbed import wait_until

MANY_PARTITIONS = 500
# A shorter period would have too few requests for a p99.
DISTURBANCE_SECONDS_MIN = 1


def steady(load: Load, deployment: Deployment, seconds: float) -> Sample:
    topic = deployment.create_topic(load.partitions)
    loads.fill_journal(deployment)
    with deployment.measuring():
        before = deployment.disk_counts()
        with loads.running(deployment, topic, load) as trace:
            period = Period(deployment).end(seconds)
    # Writes that a broker has left to the kernel count too.
    deployment.write_back()
    written = deployment.disk_counts().written_bytes - before.written_bytes
    return period.costs | trace.during(period) | {"bytes per byte": written / (trace.total_bytes * len(deployment.servers.ports))}


def disturbed(load: Load, deployment: Deployment, seconds: float, disturb: Callable[[], Sample]) -> Sample:
    """Measures a load alone for `seconds`, and then while `disturb` runs."""
    topic = deployment.create_topic(load.partitions)
    loads.fill_journal(deployment)
    with deployment.measuring(), loads.running(deployment, topic, load) as trace:
        alone = Period(deployment).end(seconds)
        during = Period(deployment)
        own_results = disturb()
        duration = during.end().seconds
        during.end(DISTURBANCE_SECONDS_MIN)
    undisturbed = {f"{metric} alone": value for metric, value in trace.during(alone).items() if metric != "sustained"}
    return during.costs | trace.during(during) | undisturbed | own_results | {"seconds": duration}


def while_creating(load: Load, deployment: Deployment, seconds: float) -> Sample:
    def create() -> Sample:
        # A broker may create files only at the first write.
        write_to_each(deployment, deployment.create_topic(MANY_PARTITIONS))
        return {}

    return disturbed(load, deployment, seconds, create)


def while_rolling(load: Load, deployment: Deployment, seconds: float) -> Sample:
    """The segments roll by age, because filling them would be a disturbance of its own."""
    [data] = deployment.servers.directories
    others = segment_directories(data)
    topic = deployment.create_topic(MANY_PARTITIONS)
    write_to_each(deployment, topic)
    unrolled = list(segment_directories(data) - others)
    assert len(unrolled) == MANY_PARTITIONS, f"expected a directory with segments for each partition, and found {len(unrolled)}"

    def have_rolled() -> bool:
        while unrolled and len(list(unrolled[-1].glob("*.log"))) > 1:
            unrolled.pop()
        return not unrolled

    def roll() -> Sample:
        topics.alter(deployment.servers.ports[0], topic, "segment.ms", 1000)
        wait_until("every partition has a second segment", have_rolled)
        write_to_each(deployment, topic)
        return {}

    return disturbed(load, deployment, seconds, roll)


def write_to_each(deployment: Deployment, topic: str) -> None:
    loads.fill(deployment, topic, MANY_PARTITIONS * RECORD_BYTES, records=1, width=MANY_PARTITIONS, window=1)


def segment_directories(data: Path) -> set[Path]:
    return {segment.parent for segment in data.rglob("*.log")}
