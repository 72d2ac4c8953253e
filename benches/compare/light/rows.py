"""The workloads of the light client, and the goals for them."""

from typing import NamedTuple

MIB = 1 << 20
# Far more than the tail that a shard reads by itself, and than a processor's caches.
REPLAY_BYTES = 256 * MIB

# The arguments of `client.c`.
Arguments = dict[str, float]


class Row(NamedTuple):
    name: str
    title: str
    partitions: int
    arguments: Arguments
    # Caudal's goals, as ratios to Kafka: at least this rate, and at most this of every other metric.
    goals: dict[str, float]
    brokers: int = 1
    # Records of 1,000 bytes in each batch of a topic that is replayed: by this row's readers, or by four others while it runs.
    replayed_records: int = 0
    # The metrics that the benchmarks page shows.
    published: tuple[str, ...] = ()

    @property
    def is_replay(self) -> bool:
        return "producers" not in self.arguments


def wide(partitions: int, window: int, brokers: int = 1) -> Row:
    name, title = f"wide-{partitions}", f"one record for each of {partitions:,} partitions per request"
    arguments: Arguments = {"producers": 4, "width": partitions, "window": window}
    if brokers == 1:
        return Row(name, title, partitions, arguments, {"rate": 1.5}, published=("rate",))
    return Row(f"{name}-replicated", f"{title}, three brokers", partitions, arguments, {}, brokers)


def replay(name: str, title: str, records: int) -> Row:
    goals = {"rate": 0.9, "CPU": 1.2}
    return Row(f"replay-{name}", f"two readers replay batches of {title}", 1, {"readers": 2}, goals, replayed_records=records, published=("rate", "CPU"))


LIVE: Arguments = {"producers": 16, "readers": 16, "rate": 1000}
BULK: Arguments = {"producers": 4, "window": 5, "records": 128, "size": 1000}

ROWS = [
    Row("devices", "500 connections, one record per request", 16, {"producers": 500}, {"rate": 2}, published=("rate", "CPU")),
    wide(16, window=5),
    wide(200, window=5),
    wide(1000, window=2),
    replay("270k", "270 kB", 270),
    replay("16k", "16 KiB", 16),
    replay("1k", "1 KiB", 1),
    Row("live", "1,000 records a second, end to end", 16, LIVE, {}, published=("p50", "p99")),
    Row("live-replay", "the same while four readers replay", 16, LIVE, {"p50": 1.5, "p99": 1}, replayed_records=16, published=("p50", "p99")),
    Row("rate-replay", "records of 1 kB at full speed while four readers replay", 16, BULK, {}, replayed_records=16, published=("rate", "replay MB/s")),
    Row("tails", "200 readers of 200 partitions, 8,000 records a second", 200, {"producers": 50, "readers": 200, "rate": 8000}, {"p99": 1}, published=("p50", "p99")),
    Row("fan-out", "500 readers of one partition, 50 records a second", 1, {"producers": 1, "readers": 500, "rate": 50}, {"CPU": 0.4}, published=("CPU",)),
    # For regressions. Three Kafka brokers would need more than two cores.
    wide(16, window=5, brokers=3),
    wide(200, window=5, brokers=3),
]
