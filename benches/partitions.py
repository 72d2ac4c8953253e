#!/usr/bin/env python3
"""What thousands of partitions cost a cluster on this machine.

usage: partitions.py CAUDAL [--partitions N] [--brokers N] [--dir FOLDER]

Creates one topic with a replica of each partition on every broker, waits until every partition has a leader, watches the idle
brokers for ten seconds, then kills one and starts it again. At last it writes two records for each partition, and deletes
the topic beside writes to another one. Prints one line of JSON. Memory is RssAnon, of the largest broker.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "tests", "faults"))

import clients
import lifeline
from catchup import memory, processor
from cluster import in_folder
from removals import latencies

IDLE_SECONDS = 10
WRITE_SECONDS = 8


def blocks(folder):
    out = subprocess.run(["du", "-sk", folder], check=True, capture_output=True, text=True).stdout
    return int(out.split()[0])


def log_of(broker):
    with open(broker.log, errors="replace") as log:
        return log.read()


def write(cluster, partitions):
    cluster.wait_until_well()
    lines, since = "".join(f"{key}:value\n" for key in range(2 * partitions)), time.monotonic()
    cluster.must("produce", "many", "-f", "%k:%v\\n", stdin=lines.encode())
    return round(time.monotonic() - since, 1)


def delete(cluster):
    cluster.must("topic", "create", "other", "-p", "1")
    before = latencies(cluster, WRITE_SECONDS)
    with ThreadPoolExecutor(1) as pool:
        during = pool.submit(latencies, cluster, WRITE_SECONDS)
        time.sleep(1)
        since = time.monotonic()
        cluster.must("topic", "delete", "many", "--yes")
        took = time.monotonic() - since
    return {"delete_seconds": round(took, 2), "writes_before_us": before, "writes_during_delete_us": during.result()}


def measure(cluster, partitions):
    brokers = cluster.brokers
    empty, since = blocks(brokers[0].data), time.monotonic()
    spent = [processor(broker) for broker in brokers]
    cluster.must("--timeout", "120s", "topic", "create", "many", "-p", str(partitions), "-r", str(len(brokers)))
    cluster.wait_until_well()
    took = time.monotonic() - since
    spent = [processor(broker) - was for broker, was in zip(brokers, spent)]
    silent = sum(log_of(broker).count("it is silent") for broker in brokers)
    # The first election of a partition is not logged like this.
    elections = sum(log_of(broker).count("stands for election") for broker in brokers)
    time.sleep(IDLE_SECONDS)  # heartbeats of idle partitions become fewer
    idle, since = sum(map(processor, brokers)), time.monotonic()
    time.sleep(IDLE_SECONDS)
    idle = (sum(map(processor, brokers)) - idle) / (time.monotonic() - since)
    most, disk = max(map(memory, brokers)), blocks(brokers[0].data) - empty
    brokers[0].kill()
    since = time.monotonic()
    cluster.start(brokers[:1])
    return {
        "partitions": partitions,
        "create_seconds": round(took, 1),
        "create_processor_seconds": round(max(spent), 1),
        "brokers_called_silent": silent,
        "elections_logged": elections,
        "idle_percent_of_a_core": round(100 * idle, 1),
        "rss_anon_mib": most,
        "disk_kib_per_replica": round(disk / partitions, 1),
        "start_seconds": round(time.monotonic() - since, 2),
        "write_seconds": write(cluster, partitions),
        **delete(cluster),
    }


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("caudal")
    parser.add_argument("--partitions", type=int, default=9_700)
    parser.add_argument("--brokers", type=int, default=3)
    parser.add_argument("--dir")
    asked = parser.parse_args()
    clients.PATIENCE = 300
    with tempfile.TemporaryDirectory(prefix="caudal-partitions-", dir=asked.dir) as folder:
        cluster = in_folder(os.path.abspath(asked.caudal), folder, asked.brokers)
        try:
            cluster.start()
            figures = measure(cluster, asked.partitions)
        finally:
            cluster.close()
    print(json.dumps(figures))


if __name__ == "__main__":
    lifeline.main(main)
