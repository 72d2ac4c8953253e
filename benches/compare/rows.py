"""The workloads, the client settings that each system may choose from, and the goals."""

from dataclasses import dataclass
from typing import Literal

Workload = Literal["pipelined", "one-in-flight", "end-to-end", "catch-up", "fleet"]
Metric = Literal["records/s", "MB/s", "p50", "p99", "p99.9", "broker CPU"]

CAUDAL, KAFKA, NATS, REDIS, DISK = "Caudal", "Kafka", "NATS", "Redis", "bare disk"
# Runs in every row of Kafka's, with the same client and the settings that were best for Kafka.
LISTENER = "Caudal, Kafka listener"
SYSTEMS = (CAUDAL, LISTENER, KAFKA, NATS, REDIS, DISK)
OURS = (CAUDAL, LISTENER)
LABELS = {system: system for system in SYSTEMS} | {CAUDAL: "Caudal, Rust SDK", LISTENER: "Caudal, Java client"}

KIB = 1024
FLEET_CONSUMERS = 4
# More records per second than one producer can send.
SATURATING_RATE = 5_000_000


def more_is_better(metric: Metric) -> bool:
    return metric in ("records/s", "MB/s")


@dataclass(frozen=True)
class Goal:
    """A bound on a result of each of `ours`, divided by that of `against` in the same repeat, if it is set."""

    metric: Metric
    bound: float
    against: str | None = KAFKA
    ours: tuple[str, ...] = OURS


@dataclass(frozen=True)
class Row:
    name: str
    title: str
    workload: Workload
    # The first decides between settings, and is the one that has a ratio.
    metrics: tuple[Metric, ...]
    # By system: flags of `caudal bench`, or words for the load program.
    settings: dict[str, list[str]]
    goals: tuple[Goal, ...] = ()
    size: int = KIB
    replicas: int = 1
    # The systems that sync before they acknowledge.
    synced: tuple[str, ...] = OURS
    # Records per second, for the workloads that have a schedule.
    rate: int = 0
    # For each second of a run, the records that an extra consumer is behind at its start.
    backlog: int = 0
    tls: bool = False
    # Only for the fleet workload; the others use one partition.
    partitions: int = 16

    @property
    def systems(self) -> list[str]:
        """The listener comes after Kafka, whose settings it uses."""
        return [*self.settings, *([LISTENER] if KAFKA in self.settings else [])]

    def choices(self, system: str) -> list[str]:
        return self.settings[KAFKA if system == LISTENER else system]


def producer(batch: int, linger: int, acks: str = "1") -> str:
    return f"producer:batch.size={batch} producer:linger.ms={linger} producer:acks={acks} producer:send.buffer.bytes=-1"


def consumer(fetch: int) -> str:
    return f"consumer:max.partition.fetch.bytes={fetch} consumer:max.poll.records=5000 consumer:receive.buffer.bytes=-1"


def pipelined(acks: str = "1") -> dict[str, list[str]]:
    return {CAUDAL: [""], KAFKA: [producer(270_000, 5, acks), producer(1_000_000, 5, acks)]}


def fast_ingest(window: int, batch: int) -> str:
    return f"window={window} publish=fast batch={batch}"


def unbatched(acks: str, *peers: str) -> dict[str, list[str]]:
    return {CAUDAL: [""], KAFKA: [producer(16 * KIB, 0, acks)]} | {peer: ["window=1000"] for peer in peers}


def fleet(batch: int, *lingers: int) -> dict[str, list[str]]:
    return {
        CAUDAL: [f"--linger {linger}ms" for linger in lingers],
        KAFKA: [f"{producer(batch, linger, 'all')} {consumer(1 << 20)}" for linger in lingers],
    }


def full_speed(name: str, title: str, backlog: int = 0, tls: bool = False) -> Row:
    return Row(name, title, "fleet", ("records/s",), fleet(128 * KIB, 10), replicas=3, rate=SATURATING_RATE, backlog=backlog, tls=tls)


PUBLISHED = [
    Row(
        "W1", "Produce 100 B", "pipelined", ("records/s",),
        pipelined() | {NATS: [fast_ingest(4000, 250)], REDIS: ["window=4000 batch=250", "window=4000"]}, size=100,
    ),
    Row("W2", "Produce 1 KiB", "pipelined", ("MB/s",), pipelined(), (Goal("MB/s", 1.5),)),
    Row(
        "W3", "Produce 64 KiB, none syncs", "pipelined", ("MB/s",), pipelined() | {NATS: [fast_ingest(128, 16), "window=128"]},
        (Goal("MB/s", 1.1), Goal("MB/s", 1.1, NATS)), size=64 * KIB, synced=(),
    ),
    Row(
        "W3-synced", "Produce 64 KiB, all sync", "pipelined", ("MB/s",), {CAUDAL: [""], DISK: [""]},
        (Goal("MB/s", 1, DISK, (CAUDAL,)),), size=64 * KIB,
    ),
    Row(
        "W4", "One in flight, none syncs", "one-in-flight", ("p50", "p99"), unbatched("1", NATS, REDIS),
        (Goal("p50", 1.2, NATS, (CAUDAL,)),), synced=(),
    ),
    Row(
        "W6", "Catch up from the page cache", "catch-up", ("MB/s",),
        {CAUDAL: [""], KAFKA: [f"{producer(270_000, 5)} {consumer(fetch)}" for fetch in (1 << 20, 8 << 20)]},
        (Goal("MB/s", 1.2, ours=(LISTENER,)), Goal("broker CPU", 1.5, ours=(LISTENER,))),
    ),
    Row("W7-one", "One in flight, all sync", "one-in-flight", ("p50", "p99"), unbatched("all", REDIS), synced=SYSTEMS),
    Row(
        "W7-many", "1,000 in flight, all sync", "pipelined", ("records/s",),
        {
            CAUDAL: [f"--in-flight 1000 {flags}" for flags in ("--linger 0", "--batch 256KiB")],
            # With one broker, acks=1 is as durable as acks=all, and saves Kafka the work of idempotence.
            KAFKA: [f"window=1000 {producer(batch, linger)}" for batch, linger in ((510_000, 1), (1_000_000, 0), (1_000_000, 1), (1_000_000, 5))],
        },
        (Goal("records/s", 1.5),), synced=SYSTEMS,
    ),
]

# These run only with --baseline, or if --only names them. At these rates, three Kafka brokers need more than two cores.
OPTIONAL = [
    Row("fleet", "Fleet tracking, 100,000 records/s of 100 B", "fleet", ("p99",), fleet(64 * KIB, 5, 1, 15), size=100, replicas=3, rate=100_000),
    full_speed("rate", "A producer and a group at full speed"),
    full_speed("rate-catch-up", "The same during a catch-up read", backlog=25_000),
    full_speed("rate-tls", "The same with TLS", tls=True),
    Row("W8-one", "One partition, one in flight", "one-in-flight", ("p50", "p99"), unbatched("all", NATS), replicas=3),
    Row("W8-many", "One partition, produce 1 KiB", "pipelined", ("records/s",), pipelined("all"), replicas=3),
    Row("W2-defaults", "Produce 1 KiB, Java client's defaults", "pipelined", ("MB/s",), {KAFKA: [""]}),
    Row("W5", "End to end at 10,000/s, none syncs", "end-to-end", ("p50", "p99"), unbatched("1", NATS, REDIS), synced=(), rate=10_000),
]

# Rows that need the same servers follow each other.
ROWS = sorted(PUBLISHED + OPTIONAL, key=lambda row: (-row.replicas, row.tls))
