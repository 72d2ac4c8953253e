"""What thousands of partitions cost a cluster.

Creates one topic with a replica of each partition on every broker, waits until every partition has a leader, watches the idle
brokers, then kills one and starts it again. Finally it writes two records for each partition, and deletes the topic during
writes to another one. Prints one line of JSON. Memory is the RssAnon of the largest broker.
"""

import argparse
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from .arguments import add_caudal, add_count
from .brokers import Cluster, output, running
from .results import Report, report


def add_options(parser: argparse.ArgumentParser) -> None:
    add_caudal(parser)
    add_count(parser, "--partitions", 9700, "partitions")
    add_count(parser, "--brokers", 3, "brokers")
    add_count(parser, "--idle-seconds", 10, "how long the idle brokers are watched")
    add_count(parser, "--write-seconds", 8, "duration of the writes before and during the deletion")


def disk_kib(directory: str | Path) -> int:
    return int(output(["du", "-sk", str(directory)]).split()[0])


def create(cluster: Cluster, partitions: int) -> Report:
    brokers = cluster.brokers
    cpu, since = [broker.cpu_seconds() for broker in brokers], time.monotonic()
    cluster.must("--timeout", "120s", "topic", "create", "many", "-p", str(partitions), "-r", str(len(brokers)))
    cluster.wait_until_well()
    return {
        "create_seconds": round(time.monotonic() - since, 1),
        "create_processor_seconds": round(max(broker.cpu_seconds() - before for broker, before in zip(brokers, cpu)), 1),
        "brokers_called_silent": sum(Path(broker.log).read_text(errors="replace").count("it has stopped responding") for broker in brokers),
        # The first election of a partition is not logged like this.
        "elections_logged": sum(Path(broker.log).read_text(errors="replace").count("starting an election") for broker in brokers),
    }


def restart_seconds(cluster: Cluster) -> float:
    broker = cluster.brokers[0]
    broker.kill()
    since = time.monotonic()
    broker.start()
    return round(time.monotonic() - since, 2)


def write_seconds(cluster: Cluster, partitions: int) -> float:
    cluster.wait_until_well()
    lines, since = "".join(f"{key}:value\n" for key in range(2 * partitions)), time.monotonic()
    cluster.must("produce", "many", "-f", "%k:%v\\n", stdin=lines.encode())
    return round(time.monotonic() - since, 1)


def delete(cluster: Cluster, seconds: int) -> Report:
    cluster.must("topic", "create", "other", "-p", "1")
    before = cluster.light_writes("other", seconds)
    with ThreadPoolExecutor(1) as pool:
        during = pool.submit(cluster.light_writes, "other", seconds)
        time.sleep(1)
        since = time.monotonic()
        cluster.must("topic", "delete", "many", "--yes")
        took = time.monotonic() - since
    return {"delete_seconds": round(took, 2), "writes_before_us": before, "writes_during_delete_us": during.result()}


def run(options: argparse.Namespace) -> None:
    with running(options, options.caudal, options.brokers) as cluster:
        data, partitions = cluster.brokers[0].data, options.partitions
        empty = disk_kib(data)
        results: Report = {"partitions": partitions, **create(cluster, partitions)}
        time.sleep(options.idle_seconds)  # heartbeats of idle partitions become fewer
        results["idle_percent_of_a_core"] = round(100 * cluster.busy_cores(options.idle_seconds), 1)
        results["rss_anon_mib"] = max(broker.memory_mib() for broker in cluster.brokers)
        results["disk_kib_per_replica"] = round((disk_kib(data) - empty) / partitions, 1)
        results["start_seconds"] = restart_seconds(cluster)
        results["write_seconds"] = write_seconds(cluster, partitions)
        report({**results, **delete(cluster, options.write_seconds)})
