"""The rows of the light client, and the goals for them."""

from dataclasses import replace
from functools import partial

from benches.compare.light import workload
from benches.compare.light.system import Arguments
from benches.runner.row import KAFKA, MEMORY_CAUDAL, ON_DEFAULTS, Goal, Place, Row, headline

TABLE = "the light client"
LATENCIES = ("p50", "p99")


def write(name: str, title: str, partitions: int, arguments: Arguments, metrics: tuple[str, ...], *goals: Goal, has_replay: bool = False) -> Row:
    unit = "delivery" if "readers" in arguments else "record"
    return Row(name, title, partial(workload.write, partitions, arguments, has_replay), metrics, goals=goals, table=TABLE, unit_of_work=unit)


def wide(partitions: int, window: int) -> Row:
    title = f"one record for each of {partitions:,} partitions per request"
    goals = Goal("records/s", KAFKA, 1.5), Goal("records/s", KAFKA, 1.25, MEMORY_CAUDAL)
    return write(f"wide-{partitions}", title, partitions, {"producers": 4, "width": partitions, "window": window}, ("records/s",), *goals)


def replicated(row: Row) -> Row:
    return replace(row, name=f"{row.name}-replicated", title=f"{row.title}, three brokers", place=Place(3), goals=(), table="")


def replay(name: str, size: str, batch_records: int) -> Row:
    return Row(
        f"replay-{name}", f"two readers replay batches of {size}", partial(workload.replay, batch_records), ("MB/s", "CPU"), ON_DEFAULTS,
        (Goal("MB/s", KAFKA, 0.9), Goal("CPU", KAFKA, 1.2)), table=TABLE, unit_of_work="KiB",
    )


LIVE: Arguments = {"producers": 16, "readers": 16, "rate": 1000}
BULK: Arguments = {"producers": 4, "window": 5, "records": 128, "size": 1000}
TAILS: Arguments = {"producers": 50, "readers": 200, "rate": 8000}
FAN_OUT: Arguments = {"producers": 1, "readers": 500, "rate": 50}

ROWS = [
    headline(write("devices", "500 connections, one record per request", 16, {"producers": 500}, ("records/s", "CPU"), Goal("records/s", KAFKA, 2))),
    wide(16, window=5),
    wide(200, window=5),
    headline(wide(1000, window=2)),
    replay("270k", "270 kB", 270),
    headline(replay("16k", "16 KiB", 16)),
    replay("1k", "1 KiB", 1),
    headline(write("live", "1,000 records a second, end to end", 16, LIVE, LATENCIES)),
    write("live-replay", "live records while four readers replay", 16, LIVE, LATENCIES, Goal("p50", KAFKA, 1.5), Goal("p99", KAFKA, 1), has_replay=True),
    write("rate-replay", "records of 1 kB at full speed while four readers replay", 16, BULK, ("records/s", "replay MB/s"), has_replay=True),
    write("tails", "200 readers of 200 partitions, 8,000 records a second", 200, TAILS, LATENCIES, Goal("p99", KAFKA, 1)),
    write("fan-out", "500 readers of one partition, 50 records a second", 1, FAN_OUT, ("CPU",), Goal("CPU", KAFKA, 0.4)),
    # For regressions. Three Kafka brokers would need more than two cores.
    replicated(wide(16, window=5)),
    replicated(wide(200, window=5)),
]
