"""What a row compares."""

from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum

from .lab import Lab, Sample


class Metric(Enum):
    """The value is the table's text."""

    TIME = "time"
    SERVER = "server's CPU"
    CLIENT = "client's CPU"

    def cost(self, sample: Sample) -> float:
        """In seconds, for one record, call or command."""
        seconds = {Metric.TIME: sample.seconds, Metric.SERVER: sample.server_seconds, Metric.CLIENT: sample.client_seconds}[self]
        return seconds / sample.count


@dataclass(frozen=True)
class Load:
    """Within a module, loads with the same label are the same, and the rows share their results."""

    label: str
    run: Callable[[Lab], Sample]
    # Whether Caudal has no part in it, so that two builds share its results.
    is_foreign: bool = False


@dataclass(frozen=True)
class Row:
    name: str
    metric: Metric
    load: Load
    # Or a peer.
    floor: Load
    # The largest ratio that we aim at.
    goal: float | None = None
