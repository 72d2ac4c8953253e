"""What is measured: a row, the systems that take turns in it, and its goals."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, NamedTuple

from benches.cloud.volumes import LOCAL

if TYPE_CHECKING:
    from benches.runner.deployment import Deployment

# The metrics of one run. Rates end in "/s", latencies are in ms, "CPU" is in µs per unit of work, and "memory" is in MB.
Sample = dict[str, float]

# Shorter runs miss checkpoints and writeback.
HEADLINE_SECONDS = 20


class System(NamedTuple):
    product: str
    # Whether it syncs before it acknowledges.
    is_synced: bool
    uses_sdk: bool = False
    # The name of another build of Caudal.
    build: str = ""
    # A model that replaces the row's volume.
    volume: str = ""

    @property
    def is_caudal(self) -> bool:
        return self.product == "Caudal"

    @property
    def is_kafka(self) -> bool:
        return self.product == "Kafka"

    @property
    def label(self) -> str:
        """Names the durability only if it is not the product's default."""
        parts = [self.build or self.product]
        if self.uses_sdk:
            parts.append("Rust SDK")
        if self.is_synced != self.is_caudal:
            parts.append("synced" if self.is_synced else "memory")
        if self.volume:
            parts.append(self.volume)
        return ", ".join(parts)


CAUDAL, MEMORY_CAUDAL = System("Caudal", True), System("Caudal", False)
SDK, MEMORY_SDK = System("Caudal", True, uses_sdk=True), System("Caudal", False, uses_sdk=True)
KAFKA, SYNCED_KAFKA = System("Kafka", False), System("Kafka", True)
NATS, SYNCED_NATS = System("NATS", False), System("NATS", True)
REDIS, SYNCED_REDIS = System("Redis", False), System("Redis", True)
DISK = System("bare disk", True)

# The systems of a row that only reads, and of one that writes.
ON_DEFAULTS = (CAUDAL, KAFKA)
EACH_DURABILITY = (CAUDAL, MEMORY_CAUDAL, KAFKA, SYNCED_KAFKA)

DEFAULTS, NEITHER_SYNCS, BOTH_SYNC = "each on its defaults", "neither syncs", "both sync"
COLUMNS = {DEFAULTS: (CAUDAL, KAFKA), NEITHER_SYNCS: (MEMORY_CAUDAL, KAFKA), BOTH_SYNC: (CAUDAL, SYNCED_KAFKA)}


class Place(NamedTuple):
    """Consecutive rows of one place share a warm Kafka."""

    brokers: int = 1
    volume: str = LOCAL
    round_trip_ms: float = 0
    # In rows without Kafka, Caudal gets new brokers for each run instead of each row. Kafka's TLS listener requires SASL.
    is_cloud: bool = False
    file_system: str = "xfs"
    # Kafka has only the quick JIT compiler.
    uses_c1: bool = False


class Goal(NamedTuple):
    """A bound on a metric of `ours`, divided by that of a system in the same repeat, or by another metric of the same run."""

    metric: str
    against: System | str | None
    # None only reports the ratio.
    bound: float | None = None
    ours: System = CAUDAL


@dataclass(frozen=True)
class Row:
    name: str
    title: str
    # Takes the seconds to measure.
    workload: Callable[["Deployment", float], Sample]
    # Those that are compared. The first decides between client settings.
    metrics: tuple[str, ...]
    systems: tuple[System, ...] = EACH_DURABILITY
    goals: tuple[Goal, ...] = ()
    place: Place = Place()
    # The table of the benchmarks page that shows it, if any.
    table: str = ""
    unit_of_work: str = "record"
    # The client settings to choose from, under SDK, KAFKA, NATS or REDIS.
    settings: Mapping[System, list[str]] = field(default_factory=dict)
    uses_java: bool = False
    uses_tls: bool = False
    # If set, each system runs once, for this long and without a warm-up.
    single_run_seconds: float = 0
    # Of each run that does not count. With 0, there are none.
    warm_up_seconds: float = 4
    # A busier row that warms up Kafka first.
    primer: "Row | None" = None
    # The README and the page's summary show it, so its runs last at least HEADLINE_SECONDS.
    is_headline: bool = False

    @property
    def has_kafka(self) -> bool:
        return any(system.is_kafka for system in self.systems)

    @property
    def key(self) -> str:
        """Of its saved result."""
        return f"{self.name}, C1" if self.place.uses_c1 else self.name

    def has_java_client(self, system: System) -> bool:
        return self.uses_java and not system.uses_sdk and system != DISK

    def choices(self, system: System) -> list[str]:
        if system.is_caudal:
            return self.settings.get(SDK if system.uses_sdk else KAFKA, [""])
        return self.settings.get(System(system.product, False), [""])

    def unit(self, metric: str) -> str:
        units = {"p50": "p50, ms", "p99": "p99, ms", "CPU": f"CPU, µs per {self.unit_of_work}", "memory": "memory, MB"}
        return units.get(metric, metric)


def headline(row: Row) -> Row:
    return replace(row, is_headline=True)


class Turn(NamedTuple):
    """One run of one system."""

    row: Row
    system: System
    settings: str
    seconds: float
    is_warm_up: bool = False


def more_is_better(metric: str) -> bool:
    return metric.endswith("/s")
