"""The rows on modelled disks and distances: where each one runs, its workload, and its goals."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from benches.cloud import clients, distance, floors, reads, writes
from benches.cloud.floors import BANDWIDTH, SYNC, TCP
from benches.cloud.load import Load
from benches.compare import coordinated
from benches.compare.light import rows as light
from benches.runner.deployment import Deployment
from benches.runner.row import CAUDAL, EACH_DURABILITY, KAFKA, ON_DEFAULTS, Goal, Place, Row, Sample, headline

Workload = Callable[[Deployment, float], Sample]


def paced(partitions: int, batches_per_second: int, records: int) -> Load:
    """As many connections as partitions, each of which writes to all partitions in turn."""
    return Load(partitions, {"producers": partitions, "rate": batches_per_second, "records": records})


ONE_BROKER = Place(volume="gp3", is_cloud=True)
FAST_VOLUME = ONE_BROKER._replace(volume="fast")
THREE_ZONES = ONE_BROKER._replace(brokers=3, round_trip_ms=1)
DISTANT = ONE_BROKER._replace(round_trip_ms=30)

TEN_MEGABYTES = paced(16, 625, records=16)
FIFTY_MEGABYTES = paced(100, 3125, records=16)
# Its latency ends with the delivery.
LIVE = Load(16, {"producers": 16, "readers": 16, "rate": 1000})
# What a producer's partitioner makes of 10 MB/s of keyed records: small batches for many partitions in each request.
KEYED = Load(100, {"producers": 10, "rate": 500, "width": 10, "records": 2, "keyed": 1})

# The rows of three zones send too few requests to get Kafka's code compiled in any reasonable time.
BUSY_CLUSTER = Row("busy", "many small requests", partial(writes.steady, Load(3, {"producers": 8, "window": 5})), ("MB/s",), (KAFKA,), place=THREE_ZONES)


def row(name: str, title: str, place: Place, workload: Workload, *goals: Goal) -> Row:
    """For Caudal alone, with the metrics of its goals."""
    metrics = tuple(dict.fromkeys(goal.metric for goal in goals))
    return Row(name, title, partial(floors.added_to, workload), metrics, (CAUDAL,), goals, place)


def zones(name: str, title: str, workload: Workload, goal: Goal) -> Row:
    return replace(row(name, title, THREE_ZONES, workload, goal), systems=EACH_DURABILITY, table="three zones", primer=BUSY_CLUSTER)


def java(name: str, title: str, one_in_flight: bool, uses_tls: bool = False) -> Row:
    goal = Goal("p50" if one_in_flight else "MB/s", KAFKA)
    return replace(zones(name, title, partial(clients.java, one_in_flight), goal), uses_java=True, uses_tls=uses_tls)


def keyed(rate: int) -> Row:
    """Each request has one record. The rate is low, because three Kafka brokers that sync must leave CPU time to spare."""
    arguments = {"producers": 16, "readers": 16, "keyed": 1.0}
    busy = light.write("busy-keyed", "keyed records at full speed", 16, arguments, ("records/s",))
    primer = replace(busy, systems=(KAFKA,), place=THREE_ZONES, primer=BUSY_CLUSTER)

    title = f"{rate:,} keyed records a second on 16 partitions, end to end"
    paced_row = light.write("zones-keyed", title, 16, arguments | {"rate": rate}, ("p50", "p99", "CPU"))
    return replace(paced_row, place=THREE_ZONES, table="", unit_of_work="record", primer=primer)


def jobs(local: Row) -> Row:
    return replace(local, name=f"cloud-{local.name}", systems=EACH_DURABILITY, place=ONE_BROKER, table="jobs on a cloud volume")


def write(name: str, title: str, load: Load, *goals: Goal) -> Row:
    alone = row(name, title, ONE_BROKER, partial(writes.steady, load), *goals)
    return replace(alone, metrics=("p50", "p99"), systems=EACH_DURABILITY, table="writes to a cloud volume")


def replay(name: str, partitions: int, megabytes: int) -> Row:
    title = f"live records while {partitions} uncached partitions of {megabytes} MB are replayed"
    workload = partial(reads.while_replaying, LIVE, partitions, megabytes)
    return row(name, title, ONE_BROKER, workload, Goal("p99", "p99 alone", 1.5), Goal("replay MB/s", BANDWIDTH, 0.7))


def fast(readers: int, title: str, bound: float) -> Row:
    workload = partial(reads.replay_alone, readers, 960 // readers)
    alone = row(f"fast-{readers}", title, FAST_VOLUME, workload, Goal("MB/s", KAFKA, bound), Goal("MB/s", BANDWIDTH))
    return replace(alone, systems=ON_DEFAULTS)


LONG = replace(
    row("long", "10 MB/s of keyed records at the retention limit, while an uncached backlog of 1 GB is drained", ONE_BROKER,
        partial(reads.at_retention_limit, KEYED), Goal("p99", "p99 alone"), Goal("replay MB/s", BANDWIDTH)),
    single_run_seconds=600,
)

ROWS = [
    zones("zones-one", "one record in flight", partial(writes.steady, Load(1, {"producers": 1})), Goal("p50", KAFKA, 1.1)),
    zones("zones-producer", "one producer with five batches of 16 kB in flight",
          partial(writes.steady, Load(1, {"producers": 1, "window": 5, "records": 16})), Goal("MB/s", KAFKA, 2.2)),
    java("java-one", "Java producer, one record in flight", one_in_flight=True),
    headline(java("java-producer", "Java producer at full speed", one_in_flight=False)),
    java("tls-one", "Java producer with TLS and SASL, one record in flight", one_in_flight=True, uses_tls=True),
    java("tls-producer", "Java producer with TLS and SASL at full speed", one_in_flight=False, uses_tls=True),
    keyed(250),
    row("zones-48", "240 batches of 16 kB in flight on 48 partitions", THREE_ZONES,
        partial(writes.steady, Load(48, {"producers": 16, "window": 5, "records": 16})), Goal("MB/s", BANDWIDTH, 0.7)),
    row("sdk-one", "SDK producer, one record in flight", THREE_ZONES, partial(clients.sdk, True), Goal("p50", SYNC)),
    row("sdk-producer", "SDK producer at full speed", THREE_ZONES, partial(clients.sdk, False), Goal("MB/s", BANDWIDTH)),
    replace(row("sdk-tls", "SDK producer with mTLS at full speed", THREE_ZONES, partial(clients.sdk, False), Goal("MB/s", BANDWIDTH)), uses_tls=True),

    row("write-100", "100 records/s on 16 partitions", ONE_BROKER, partial(writes.steady, paced(16, 100, records=1)), Goal("p50", SYNC)),
    write("write-5000", "5,000 batches/s of 1 kB on 16 partitions", paced(16, 5000, records=1), Goal("p50", SYNC, 2), Goal("bytes per byte", None, 3)),
    write("write-50mb", "50 MB/s in batches of 16 kB on 100 partitions", FIFTY_MEGABYTES, Goal("p99", SYNC, 15)),
    write("write-80mb", "80 MB/s in batches of 16 kB on 100 partitions", paced(100, 5000, records=16), Goal("p99", SYNC, 70)),
    row("write-create", "10 MB/s while 500 partitions are created", ONE_BROKER, partial(writes.while_creating, TEN_MEGABYTES), Goal("p99", "p99 alone", 3)),
    row("write-roll", "10 MB/s while 500 partitions roll their segments", ONE_BROKER, partial(writes.while_rolling, TEN_MEGABYTES), Goal("p99", "p99 alone", 3)),

    # The volume needs more than the 20 s of a headline row for this backlog.
    headline(replace(replay("replay-long", 16, 170), systems=EACH_DURABILITY, table="live records during a replay")),
    replay("replay-short", 100, 7),
    row("scrub", "50 MB/s on 100 partitions during the scrub", ONE_BROKER, partial(reads.while_scrubbing, FIFTY_MEGABYTES), Goal("p99", "p99 alone", 1.2)),
    jobs(coordinated.SINGLE_JOBS),
    jobs(coordinated.BATCHED_JOBS),
    fast(1, "uncached replay on the fast volume, one reader", 2),
    fast(16, "uncached replay on the fast volume, 16 readers", 1.3),

    row("far-sdk", "SDK producer at 30 ms", DISTANT, partial(clients.sdk, False), Goal("MB/s", TCP, 0.8)),
    row("far-migrate", "migration at 30 ms", DISTANT, distance.migration, Goal("MB/s", TCP, 0.8)),
    row("far-catch-up", "a follower's catch-up at 30 ms", DISTANT._replace(brokers=3), distance.catch_up, Goal("MB/s", TCP, 0.8)),
    LONG,
]
