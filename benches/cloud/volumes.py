"""Modelled cloud volumes, each with a real file system. See cloud_disk.c."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

from benches.cloud import models
from benches.compare.packages import output
from tests.testbed import Broken

VOLUME_GIB = 100

# Those of an EBS volume: it has no volatile cache, and counts an operation for every 256 KiB.
QUEUE_SETTINGS = {"write_cache": "write through", "max_sectors_kb": "256", "read_ahead_kb": "128", "rotational": "0"}
# The volume reads as zeros, so ext4 need not initialize its tables in the background of a run.
FORMAT_COMMANDS = {"xfs": ("mkfs.xfs", "-q", "-K"), "ext4": ("mkfs.ext4", "-q", "-E", "lazy_itable_init=0")}


class Limits(NamedTuple):
    latency_us: int
    iops: int
    megabytes_per_second: float

    def __str__(self) -> str:
        return f"{self.latency_us / 1000:g} ms, {self.iops:,} IOPS, {self.megabytes_per_second:,} MB/s"


UNLIMITED = Limits(0, 10**9, 10**6)
FROZEN = Limits(0, 0, 0)
LOCAL = "local"
MODELS = {"gp3": Limits(1000, 3000, 125), "slow": Limits(3000, 1000, 60), "fast": Limits(500, 16_000, 1000)}


class Volume:
    """A mounted volume. It has no limits until they are set."""

    def __init__(self, directory: Path, model: subprocess.Popen[str]) -> None:
        self.directory = directory
        self.model = model

    def set_limits(self, limits: Limits) -> None:
        assert self.model.stdout
        print(*limits, file=self.model.stdin, flush=True)
        if not self.model.stdout.readline():
            raise Broken(f"the model of {self.directory} has exited")

    def release_free_space(self) -> None:
        """Lets the model reuse the memory of deleted files."""
        output("fstrim", self.directory)


@contextmanager
def loop_device(image: Path) -> Iterator[Path]:
    """The kernel detaches the device when its last user closes it, however this process exits."""
    device = Path(output("losetup", "--find", "--show", "--direct-io=on", image).strip())
    with device.open("rb"):
        # For a device that is open, this only marks it.
        output("losetup", "--detach", device)
        for name, value in QUEUE_SETTINGS.items():
            Path("/sys/block", device.name, "queue", name).write_text(value)
        yield device


@contextmanager
def mounted(directory: Path, file_system: str, prepared_mib: int, programs: Path) -> Iterator[Volume]:
    """Creates `directory`, and mounts a new volume on it. Writes beyond `prepared_mib` cost the model page faults."""
    image = directory.with_suffix(".image")
    directory.mkdir()
    image.touch()
    with ExitStack() as stack:
        model = stack.enter_context(models.running(models.compiled("cloud_disk", programs), image, VOLUME_GIB, prepared_mib))
        stack.callback(output, "umount", "--lazy", image)
        device = stack.enter_context(loop_device(image))
        output(*FORMAT_COMMANDS[file_system], device)
        output("mount", "-t", file_system, device, directory)
        stack.callback(output, "umount", "--lazy", directory)
        # Kafka rejects a directory that is not a partition's.
        if file_system == "ext4":
            os.rmdir(directory / "lost+found")
        volume = Volume(directory, model)
        stack.callback(volume.set_limits, UNLIMITED)
        yield volume
