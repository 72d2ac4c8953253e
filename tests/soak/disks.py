"""A modelled cloud volume for each host. See benches/cloud/cloud_disk.c."""

import subprocess
from contextlib import ExitStack, contextmanager

from benches.cloud import volumes

NORMAL = volumes.MODELS["gp3"]
# Far less than the load needs.
THROTTLED = volumes.Limits(latency_us=20_000, iops=50, megabytes_per_second=2)


@contextmanager
def mounted(hosts, directory):
    """Yields the volumes by host. They are in memory, so after a failure their files are copied to `directory`."""
    with ExitStack() as stack:
        volume_of = {}
        for number, host in enumerate(hosts, 1):
            volume = stack.enter_context(volumes.mounted(directory / f"volume{number}", "xfs", 0, directory))
            volume.set_limits(NORMAL)
            volume_of[host] = volume
        try:
            yield volume_of
        except Exception:
            for volume in volume_of.values():
                volume.set_limits(volumes.UNLIMITED)
                subprocess.run(["cp", "--archive", "--sparse=always", f"{volume.directory}/.", directory])
            raise


@contextmanager
def limited(volume, limits):
    volume.set_limits(limits)
    try:
        yield
    finally:
        volume.set_limits(NORMAL)
