"""The brokers of one system, each on a volume of its own."""

import itertools
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from benches.cloud import page_cache, volumes
from benches.cloud.volumes import Volume
from benches.compare import machine
from benches.compare.light import topics
from benches.compare.light.system import Programs, System
from benches.compare.loads import JavaLoad
from benches.compare.servers import Caudal, Servers, data_directories
from testbed import Broken, wait_until

# The memory that the models of one deployment touch in advance. It holds what most rows write.
PREPARED_MIB = 1536
TOPIC_PREFIX = "cloud-"


@dataclass(frozen=True)
class Site:
    """Where brokers run."""

    scratch: Path
    programs: Programs
    # The name of a model, or `volumes.LOCAL`.
    volume: str
    file_system: str
    # Returns the Java client, which starts when it is first needed and then stays warm.
    java: Callable[[], JavaLoad]

    @contextmanager
    def storage(self, count: int, prepared_mib: int = PREPARED_MIB) -> Iterator[tuple[Path, list[Volume]]]:
        """A new directory, with a volume for each of `count` brokers unless they use the local disk."""
        with tempfile.TemporaryDirectory(dir=self.scratch) as name, ExitStack() as stack:
            mounted = []
            for directory in data_directories(Path(name), count):
                if self.volume == volumes.LOCAL:
                    directory.mkdir()
                else:
                    mounted.append(stack.enter_context(volumes.mounted(directory, self.file_system, prepared_mib // count, self.scratch)))
            yield Path(name), mounted

    @contextmanager
    def deploy(self, label: str, count: int, start: Callable[[Path, int], Servers]) -> Iterator["Deployment"]:
        with self.storage(count) as (directory, mounted), closing(start(directory, count)) as servers:
            yield Deployment(self, System(label, servers, self.programs), mounted)


class Deployment:
    """The volumes have their limits only inside `limited`, so that a row's setup is quick."""

    def __init__(self, site: Site, light: System, mounted: list[Volume]) -> None:
        self.site = site
        self.light = light
        self.servers = light.servers
        self.volumes = mounted
        self.compilers = machine.compiler_threads(self.servers.pids)
        # For the next run: whether its topics sync every write, and whether its client encrypts and authenticates.
        self.is_synced = True
        self.uses_tls = False
        self.topic_numbers = itertools.count()
        self.topics: list[str] = []

    @property
    def caudal(self) -> Caudal:
        assert isinstance(self.servers, Caudal), "only Caudal runs this row"
        return self.servers

    def name_topic(self) -> str:
        return f"{TOPIC_PREFIX}{next(self.topic_numbers)}"

    def create_topic(self, partitions: int, *settings: str) -> str:
        name = self.name_topic()
        self.topics.append(name)
        self.create_lasting_topic(name, partitions, *settings)
        return name

    def create_lasting_topic(self, name: str, partitions: int, *settings: str) -> None:
        all_settings = [*self.servers.topic_settings(self.is_synced), *settings]
        self.light.topics[name] = topics.create(self.servers.ports[0], name, partitions, len(self.servers.ports), all_settings)

    def clear(self) -> None:
        """Deletes the topics of `create_topic`, so that Kafka's brokers can serve another run."""
        while self.topics:
            topics.delete(self.servers.ports[0], self.topics.pop())
        # Kafka deletes a partition's directory in the background.
        directories = self.servers.directories
        wait_until("Kafka has deleted its topics", lambda: not any(any(data.glob(f"{TOPIC_PREFIX}*")) for data in directories))
        self.write_back()
        for volume in self.volumes:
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
    def limited(self) -> Iterator[None]:
        self.write_back()
        for volume in self.volumes:
            volume.set_limits(volumes.MODELS[self.site.volume])
        try:
            yield
        finally:
            for volume in self.volumes:
                volume.set_limits(volumes.UNLIMITED)
        if any(process.poll() is not None for process in self.servers.processes):
            raise Broken(f"a broker of {self.light.label} exited during the run")
