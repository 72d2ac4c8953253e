"""Clusters with tiered storage in an object store on loopback."""

import json
import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.testbed import Broken, Cluster, Door, buckets, in_folder
from tests.testbed.gateway import Gateway, gateway

# The options of `caudal topic create`.
TIERED = ("-c", "remote.storage.enable=true", "-c", "retention.ms=-1")
MINIMAL_LOCAL_RETENTION = (*TIERED, "-c", "local.retention.ms=1")

# The exit code of a command that may succeed later.
UNAVAILABLE = 3


@dataclass
class Site:
    binary: str
    directory: Path
    bucket: buckets.Bucket
    gateway: Gateway
    stack: ExitStack

    def start(self, brokers: int, *settings: str) -> Cluster:
        """A new cluster, which reaches the bucket through the gateway."""
        settings = (f"remote.url={self.bucket.url}", "remote.upload_interval=100ms", *settings)
        cluster = in_folder(self.binary, tempfile.mkdtemp(dir=self.directory), brokers, settings, ["kafka"])
        self.stack.enter_context(closing(cluster)).start()
        return cluster


@contextmanager
def open_site(binary: str, server: str = "minio") -> Iterator[Site]:
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="caudal-tiered-")))
        bucket = stack.enter_context(buckets.minio(directory / server) if server == "minio" else buckets.azurite(directory / server))
        proxy = stack.enter_context(gateway(bucket.port))
        os.environ[bucket.endpoint_variable] = os.environ[bucket.endpoint_variable].replace(f":{bucket.port}", f":{proxy.port}")
        yield Site(os.path.abspath(binary), directory, bucket, proxy, stack)


def partitions(cluster: Door, topic: str) -> Any:
    """As `caudal topic describe` shows them. It outlasts elections."""

    def describe() -> Any:
        code, out, error = cluster.run("topic", "describe", topic, "--output", "json")
        if code not in (0, UNAVAILABLE):
            raise Broken(error)
        return None if code else json.loads(out)["topics"][0]["partitions"]

    return cluster.wait_until(f"{topic} is described", describe)


def wait_for(cluster: Door, topic: str, field: str) -> None:
    """Waits until `remote_end` or `local_start` has reached the present end of each partition."""
    ends = [partition["high_watermark"] for partition in partitions(cluster, topic)]

    def is_reached() -> bool:
        return all("remote" in it and it["remote"][field] >= end for it, end in zip(partitions(cluster, topic), ends))

    cluster.wait_until(f"{field} of {topic} reaches {ends}", is_reached, interval=0.3)


def destroy(cluster: Cluster) -> None:
    """Kills all brokers and deletes their data directories."""
    cluster.close()
    for broker in cluster.brokers:
        shutil.rmtree(broker.data)


def recover(cluster: Door, topic: str) -> None:
    """Takes over a topic whose cluster was destroyed only moments ago."""
    cluster.must("remote", "recover", topic, "--force", "--yes")
