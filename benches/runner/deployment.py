"""The running servers of one system, with their volumes and topics."""

import itertools
import shutil
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from benches.cloud import page_cache, volumes
from benches.cloud.volumes import Volume
from benches.compare import machine
from benches.compare.light import topics
from benches.compare.light.system import LightClient, Programs
from benches.compare.loads import JavaLoad
from benches.compare.servers import Caudal, Servers, data_directories
from benches.runner.row import Place, Row, Turn
from tests.testbed import Broken, wait_until

# The memory that the models of one deployment touch in advance. It holds what most rows write.
PREPARED_MIB = 1536


@dataclass(frozen=True)
class Site:
    """Where brokers run."""

    scratch: Path
    programs: Programs
    place: Place
    # Returns the Java client, which starts when it is first needed and then stays warm.
    java: Callable[[], JavaLoad]
    # The build under test.
    binary: Path
    # Receives a profile of the measured run.
    profile: Path | None

    @contextmanager
    def storage(self, count: int, prepared_mib: int = PREPARED_MIB) -> Iterator[tuple[Path, list[Volume]]]:
        """A new directory, with a volume for each of `count` brokers unless they use the local disk."""
        with tempfile.TemporaryDirectory(dir=self.scratch) as name, ExitStack() as stack:
            mounted = []
            for directory in data_directories(Path(name), count):
                if self.place.volume == volumes.LOCAL:
                    directory.mkdir()
                else:
                    mounted.append(stack.enter_context(volumes.mounted(directory, self.place.file_system, prepared_mib // count, self.scratch)))
            yield Path(name), mounted

    @contextmanager
    def deploy(self, turn: Turn, start: Callable[[Path, int], Servers]) -> Iterator["Deployment"]:
        count = self.place.brokers
        with self.storage(count) as (directory, mounted), closing(start(directory, count)) as servers:
            yield Deployment(self, turn, servers, mounted)


class Deployment:
    """The volumes have their limits only inside `measuring`, so that a row's setup is quick."""

    def __init__(self, site: Site, turn: Turn, servers: Servers, mounted: list[Volume]) -> None:
        self.site = site
        self.servers = servers
        self.light = LightClient(turn.system.product, servers, site.programs)
        self.volumes = mounted
        self.topic_numbers = itertools.count()
        # By the row's name and the durability.
        self.row_topics: dict[tuple[str, bool], str] = {}
        # The rest describes the current run. The compilers include those of its client.
        self.turn = turn
        self.compilers: list[Path] = []
        self.topics: list[str] = []
        self.disk_used_before = 0
        self.was_quiet = True

    @property
    def is_synced(self) -> bool:
        return self.turn.system.is_synced

    @property
    def caudal(self) -> Caudal:
        assert isinstance(self.servers, Caudal), "only Caudal runs this row"
        return self.servers

    def note_disk_usage(self) -> None:
        """`clear` waits until it is this low again."""
        self.disk_used_before = self.disk_used_before or shutil.disk_usage(self.site.scratch).used

    def name_topic(self) -> str:
        """For a topic of this run."""
        self.note_disk_usage()
        self.topics.append(f"run-{next(self.topic_numbers)}")
        return self.topics[-1]

    def create_topic(self, partitions: int, *settings: str) -> str:
        name = self.name_topic()
        self.create_lasting_topic(name, partitions, *self.servers.topic_settings(self.is_synced), *settings)
        return name

    def create_lasting_topic(self, name: str, partitions: int, *settings: str) -> None:
        """Without settings, it has the system's default durability."""
        self.light.topics[name] = topics.create(self.servers.ports[0], name, partitions, len(self.servers.ports), settings)

    def row_topic(self, partitions: int) -> str:
        """A topic for all runs of this row with this durability."""
        key = self.turn.row.name, self.is_synced
        if key not in self.row_topics:
            name = f"row-{next(self.topic_numbers)}"
            self.create_lasting_topic(name, partitions, *self.servers.topic_settings(self.is_synced))
            self.row_topics[key] = name
        return self.row_topics[key]

    def release_topics(self, row: Row) -> None:
        """The next `clear` deletes the topics of this row."""
        self.topics += [self.row_topics.pop(key) for key in list(self.row_topics) if key[0] == row.name]

    @contextmanager
    def java_topic(self, partitions: int = 1) -> Iterator[JavaLoad]:
        """The Java client with a new topic or stream. It also speaks TLS and the other systems' protocols."""
        java = self.site.java()
        java.create(self.servers, self.name_topic(), self.is_synced, partitions, self.turn.row.uses_tls)
        yield java
        java.delete()
        if not self.turn.system.is_kafka:
            self.topics.pop()

    def clear(self) -> None:
        """Deletes the topics of this run, and waits until the servers have removed their files in the background."""
        self._check_running()
        for name in self.topics:
            topics.delete(self.servers.ports[0], name)
        if self.turn.system.is_kafka:
            partitions = [(data, f"{name}-*") for data in self.servers.directories for name in self.topics]
            wait_until("Kafka has deleted its topics", lambda: not any(any(data.glob(pattern)) for data, pattern in partitions))
        elif self.disk_used_before:
            machine.wait_for_deletion(self.site.scratch, self.disk_used_before)
        self.topics, self.disk_used_before = [], 0
        for volume in self.volumes:
            page_cache.write_back(volume.directory)
            volume.release_free_space()

    def write_back(self) -> None:
        for directory in self.servers.directories:
            page_cache.write_back(directory)

    def evict(self) -> None:
        for directory, pid in zip(self.servers.directories, self.servers.pids):
            page_cache.evict(directory, pid)

    def disk_counts(self) -> machine.DiskCounts:
        return machine.disk_counts(self.servers.directories)

    @contextmanager
    def measuring(self) -> Iterator[None]:
        if self.site.place.is_cloud:
            self.write_back()
        elif not self.turn.is_warm_up:
            self.was_quiet = machine.settle()
        with ExitStack() as stack:
            for volume in self.volumes:
                volume.set_limits(volumes.MODELS[self.site.place.volume])
                stack.callback(volume.set_limits, volumes.UNLIMITED)
            if self.site.profile and not self.turn.is_warm_up:
                stack.enter_context(machine.recording(self.site.profile))
            yield
        self._check_running()

    def _check_running(self) -> None:
        if any(process.poll() is not None for process in self.servers.processes):
            raise Broken(f"a server of {self.light.label} exited during the run")
