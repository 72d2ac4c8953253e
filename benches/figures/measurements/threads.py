"""The CPU time of brokers' threads."""

from collections.abc import Iterable
from pathlib import Path

from tests.testbed import Broker


def cpu_us(brokers: Iterable[Broker], name_prefix: str = "") -> float:
    """The time of the running threads whose names begin like this. It is finer than the ticks of `Broker.cpu_seconds`."""
    nanoseconds = 0
    for broker in brokers:
        for thread in Path(f"/proc/{broker.process.pid}/task").iterdir():
            try:
                if (thread / "comm").read_text().startswith(name_prefix):
                    nanoseconds += int((thread / "schedstat").read_text().split()[0])
            except (FileNotFoundError, ProcessLookupError):
                # The thread has exited.
                continue
    return nanoseconds / 1000
