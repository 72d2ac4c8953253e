"""The rows of the full clients, the client settings that each system may choose from, and the goals."""

from dataclasses import replace

from benches.compare.streams import KIB, SATURATING_RATE, Stream
from benches.runner.row import (
    CAUDAL,
    DISK,
    EACH_DURABILITY,
    KAFKA,
    MEMORY_CAUDAL,
    MEMORY_SDK,
    NATS,
    ON_DEFAULTS,
    REDIS,
    SDK,
    SYNCED_KAFKA,
    SYNCED_REDIS,
    Goal,
    Place,
    Row,
    System,
    headline,
)

# Flags of `caudal bench`, or words for the Java program.
Settings = dict[System, list[str]]

WRITERS = (*EACH_DURABILITY, SDK)
LATENCIES, COSTS = ("p50", "p99"), ("CPU", "memory")


def producer(batch: int, linger: int, is_idempotent: bool = False) -> str:
    """Always with acks=all: with acks=1, Caudal would acknowledge before it syncs."""
    settings = f"batch.size={batch} linger.ms={linger} acks=all enable.idempotence={is_idempotent} send.buffer.bytes=-1"
    return " ".join(f"producer:{setting}" for setting in settings.split())


def consumer(fetch: int) -> str:
    return f"consumer:max.partition.fetch.bytes={fetch} consumer:max.poll.records=5000 consumer:receive.buffer.bytes=-1"


def pipelined(is_idempotent: bool = False) -> Settings:
    return {KAFKA: [producer(270_000, 5, is_idempotent), producer(1_000_000, 5, is_idempotent)]}


def fast_ingest(window: int, batch: int) -> str:
    return f"window={window} publish=fast batch={batch}"


def unbatched(is_idempotent: bool = False) -> Settings:
    return {KAFKA: [producer(16 * KIB, 0, is_idempotent)], NATS: ["window=1000"], REDIS: ["window=1000"]}


def fleet(batch: int, *lingers: int) -> Settings:
    return {
        SDK: [f"--linger {linger}ms" for linger in lingers],
        KAFKA: [f"{producer(batch, linger, is_idempotent=True)} {consumer(1 << 20)}" for linger in lingers],
    }


def row(name: str, title: str, stream: Stream, metrics: tuple[str, ...], systems: tuple[System, ...], settings: Settings, *goals: Goal) -> Row:
    return Row(name, title, stream.run, metrics, systems, goals, settings=settings, uses_java=True)


PUBLISHED = [
    row(
        "W1", "produce 100 B", Stream("pipelined", 100), ("records/s", *COSTS), (*WRITERS, NATS, REDIS),
        pipelined() | {NATS: [fast_ingest(4000, 250)], REDIS: ["window=4000 batch=250", "window=4000"]},
    ),
    headline(row("W2", "produce 1 KiB", Stream("pipelined"), ("MB/s", *COSTS), WRITERS, pipelined(), Goal("MB/s", KAFKA, 1.5), Goal("MB/s", KAFKA, 1.5, SDK))),
    row(
        "W3", "produce 64 KiB", Stream("pipelined", 64 * KIB), ("MB/s",), (*WRITERS, MEMORY_SDK, NATS, DISK),
        pipelined() | {NATS: [fast_ingest(128, 16), "window=128"]},
        Goal("MB/s", DISK, 1, SDK), *(Goal("MB/s", other, 1.1, ours) for other in (KAFKA, NATS) for ours in (MEMORY_CAUDAL, MEMORY_SDK)),
    ),
    row(
        "W4", "one record in flight", Stream("one-in-flight"), LATENCIES, (*WRITERS, MEMORY_SDK, NATS, REDIS, SYNCED_REDIS), unbatched(),
        Goal("p50", NATS, 1.2, MEMORY_SDK),
    ),
    row(
        "W6", "catch up from the page cache", Stream("catch-up"), ("MB/s", *COSTS), (*ON_DEFAULTS, SDK),
        {KAFKA: [f"{producer(270_000, 5)} {consumer(fetch)}" for fetch in (1 << 20, 8 << 20)]}, Goal("MB/s", KAFKA, 1.2), Goal("CPU", KAFKA, 1.5),
    ),
    row(
        "W7-many", "1,000 records in flight", Stream("pipelined"), ("records/s",), WRITERS,
        {
            SDK: [f"--in-flight 1000 {flags}" for flags in ("--linger 0", "--batch 256KiB")],
            KAFKA: [f"window=1000 {producer(batch, linger)}" for batch, linger in ((510_000, 1), (1_000_000, 0), (1_000_000, 1), (1_000_000, 5))],
        },
        *(Goal("records/s", SYNCED_KAFKA, 1.5, ours) for ours in (CAUDAL, SDK)),
    ),
]


def rows(rate: int | None = None) -> list[Row]:
    """`rate` replaces that of the rows that have a schedule. At their own rates, three Kafka brokers need more than two cores."""
    def group(name: str, title: str, backlog: int = 0) -> Row:
        stream = Stream("fleet", KIB, rate or SATURATING_RATE, backlog, partitions=16)
        return row(name, title, stream, ("p99" if rate else "records/s",), WRITERS, fleet(128 * KIB, 10))

    replicated = [
        row("fleet", "fleet tracking with records of 100 B", Stream("fleet", 100, rate or 100_000, partitions=16), ("p99",), WRITERS, fleet(64 * KIB, 5, 1, 15)),
        group("rate", "a producer and a group"),
        group("rate-catch-up", "a producer and a group during a catch-up read", backlog=25_000),
        replace(group("rate-tls", "a producer and a group with TLS"), uses_tls=True),
        row("W8-one", "three replicas, one record in flight", Stream("one-in-flight"), LATENCIES, (*WRITERS, NATS), unbatched(is_idempotent=True)),
        row("W8-many", "three replicas, produce 1 KiB", Stream("pipelined"), ("records/s",), WRITERS, pipelined(is_idempotent=True)),
    ]
    return [
        *(replace(each, place=Place(3)) for each in replicated),
        *(replace(each, table="full clients") for each in PUBLISHED),
        row("W2-defaults", "produce 1 KiB with the Java client's defaults", Stream("pipelined"), ("MB/s",), EACH_DURABILITY, {}),
        row("W5", "end to end", Stream("end-to-end", rate=rate or 10_000), LATENCIES, (*EACH_DURABILITY, MEMORY_SDK, NATS, REDIS), unbatched()),
    ]
