"""The rows: where each one runs, its workload, and its targets."""

from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from benches.cloud import clients, distance, reads, writes
from benches.cloud.deployment import Deployment
from benches.cloud.floors import BANDWIDTH, SYNC, TCP
from benches.cloud.load import Load
from benches.compare.light.system import Sample

KAFKA, SYNCED_KAFKA = "Kafka", "Kafka, synced"
BOTH_KAFKAS = (KAFKA, SYNCED_KAFKA)


class Place(NamedTuple):
    brokers: int = 1
    round_trip_ms: float = 0
    # Unless `--volume` names another.
    volume: str = "gp3"


class Target(NamedTuple):
    """A metric of Caudal, divided by another one of the same run, by a floor, or by a Kafka's in the same repeat."""

    metric: str
    against: str | None
    # None only reports the ratio.
    bound: float | None = None

    @property
    def more_is_better(self) -> bool:
        return self.metric.endswith("/s")


class Row(NamedTuple):
    name: str
    title: str
    place: Place
    # Takes the seconds to measure.
    workload: Callable[[Deployment, float], Sample]
    targets: list[Target]
    uses_java: bool = False
    uses_tls: bool = False
    # It runs once, for `--long-seconds`.
    is_long: bool = False

    @property
    def kafkas(self) -> list[str]:
        return [kafka for kafka in BOTH_KAFKAS if any(target.against == kafka for target in self.targets)]


def against_kafka(metric: str, bound: float | None = None) -> list[Target]:
    return [Target(metric, KAFKA, bound), Target(metric, SYNCED_KAFKA)]


def paced(partitions: int, batches_per_second: int, records: int) -> Load:
    """As many connections as partitions, each of which writes to all partitions in turn."""
    return Load(partitions, {"producers": partitions, "rate": batches_per_second, "records": records})


ONE_BROKER, THREE_ZONES = Place(), Place(brokers=3, round_trip_ms=1)
FAST_VOLUME = Place(volume="fast")
DISTANT, DISTANT_CLUSTER = Place(round_trip_ms=30), Place(brokers=3, round_trip_ms=30)

TEN_MEGABYTES = paced(16, 625, records=16)
FIFTY_MEGABYTES = paced(100, 3125, records=16)
# Its latency ends with the delivery.
LIVE = Load(16, {"producers": 16, "readers": 16, "rate": 1000})
# What a producer's partitioner makes of 10 MB/s of keyed records: small batches for many partitions in each request.
KEYED = Load(100, {"producers": 10, "rate": 500, "width": 10, "records": 2, "keyed": 1})

LATENCIES = [Target("p50", KAFKA), Target("p99", KAFKA)]

ZONES = [
    Row("zones-one", "three zones, one record in flight", THREE_ZONES,
        partial(writes.steady, Load(1, {"producers": 1})), against_kafka("p50", 1.1)),
    Row("zones-producer", "three zones, one producer with five batches of 16 kB in flight", THREE_ZONES,
        partial(writes.steady, Load(1, {"producers": 1, "window": 5, "records": 16})), against_kafka("MB/s", 2.2)),
    Row("java-one", "three zones, Java producer, one record in flight", THREE_ZONES,
        partial(clients.java, True), against_kafka("p50"), uses_java=True),
    Row("java-producer", "three zones, Java producer at full speed", THREE_ZONES,
        partial(clients.java, False), against_kafka("MB/s"), uses_java=True),
    Row("tls-one", "three zones, Java producer with TLS and SASL, one record in flight", THREE_ZONES,
        partial(clients.java, True), against_kafka("p50"), uses_java=True, uses_tls=True),
    Row("tls-producer", "three zones, Java producer with TLS and SASL at full speed", THREE_ZONES,
        partial(clients.java, False), against_kafka("MB/s"), uses_java=True, uses_tls=True),
    Row("zones-48", "three zones, 240 batches of 16 kB in flight on 48 partitions", THREE_ZONES,
        partial(writes.steady, Load(48, {"producers": 16, "window": 5, "records": 16})), [Target("MB/s", BANDWIDTH, 0.7)]),
    Row("sdk-one", "three zones, SDK producer, one record in flight", THREE_ZONES,
        partial(clients.sdk, True), [Target("p50", SYNC)]),
    Row("sdk-producer", "three zones, SDK producer at full speed", THREE_ZONES,
        partial(clients.sdk, False), [Target("MB/s", BANDWIDTH)]),
    Row("sdk-tls", "three zones, SDK producer with mTLS at full speed", THREE_ZONES,
        partial(clients.sdk, False), [Target("MB/s", BANDWIDTH)], uses_tls=True),
]

WRITES = [
    Row("write-100", "100 records/s on 16 partitions", ONE_BROKER,
        partial(writes.steady, paced(16, 100, records=1)), [Target("p50", SYNC)]),
    Row("write-5000", "5,000 batches/s of 1 kB on 16 partitions", ONE_BROKER,
        partial(writes.steady, paced(16, 5000, records=1)), [Target("p50", SYNC, 2), Target("bytes per byte", None, 3), *LATENCIES]),
    Row("write-50mb", "50 MB/s in batches of 16 kB on 100 partitions", ONE_BROKER,
        partial(writes.steady, FIFTY_MEGABYTES), [Target("p99", SYNC, 15), *LATENCIES]),
    Row("write-80mb", "80 MB/s in batches of 16 kB on 100 partitions", ONE_BROKER,
        partial(writes.steady, paced(100, 5000, records=16)), [Target("p99", SYNC, 70), *LATENCIES]),
    Row("write-create", "10 MB/s while 500 partitions are created", ONE_BROKER,
        partial(writes.while_creating, TEN_MEGABYTES), [Target("p99", "p99 alone", 3)]),
    Row("write-roll", "10 MB/s while 500 partitions roll their segments", ONE_BROKER,
        partial(writes.while_rolling, TEN_MEGABYTES), [Target("p99", "p99 alone", 3)]),
]

READS = [
    Row("replay-long", "live records while 16 uncached partitions of 60 MB are replayed", ONE_BROKER,
        partial(reads.while_replaying, LIVE, 16, 60),
        [Target("p99", "p99 alone", 1.5), Target("background MB/s", BANDWIDTH, 0.7), Target("p99", KAFKA), Target("background MB/s", KAFKA)]),
    Row("replay-short", "live records while 100 uncached partitions of 7 MB are replayed", ONE_BROKER,
        partial(reads.while_replaying, LIVE, 100, 7), [Target("p99", "p99 alone", 1.5), Target("background MB/s", BANDWIDTH, 0.7)]),
    Row("scrub", "50 MB/s on 100 partitions during the scrub", ONE_BROKER,
        partial(reads.while_scrubbing, FIFTY_MEGABYTES), [Target("p99", "p99 alone", 1.2)]),
    Row("fast-1", "uncached replay on the fast volume, one reader", FAST_VOLUME,
        partial(reads.replay_alone, 1, 960), [Target("MB/s", KAFKA, 2), Target("MB/s", BANDWIDTH)]),
    Row("fast-16", "uncached replay on the fast volume, 16 readers", FAST_VOLUME,
        partial(reads.replay_alone, 16, 60), [Target("MB/s", KAFKA, 1.3), Target("MB/s", BANDWIDTH)]),
]

DISTANCE = [
    Row("far-sdk", "SDK producer at 30 ms", DISTANT, partial(clients.sdk, False), [Target("MB/s", TCP, 0.8)]),
    Row("far-migrate", "migration at 30 ms", DISTANT, distance.migration, [Target("MB/s", TCP, 0.8)]),
    Row("far-catch-up", "a follower's catch-up at 30 ms", DISTANT_CLUSTER, distance.catch_up, [Target("MB/s", TCP, 0.8)]),
]

LONG = Row(
    "long", "10 MB/s of keyed records at the retention limit, while an uncached backlog of 1 GB is drained", ONE_BROKER,
    partial(reads.at_retention_limit, KEYED), [Target("p99", "p99 alone"), Target("background MB/s", BANDWIDTH)], is_long=True,
)

# It only warms up Kafka.
BUSY_CLUSTER = Row("busy", "many small requests", THREE_ZONES, partial(writes.steady, Load(3, {"producers": 8, "window": 5})), [])

# Consecutive rows of one place share a warm Kafka.
ROWS = [*ZONES, *WRITES, *READS, *DISTANCE, LONG]
