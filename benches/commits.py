#!/usr/bin/env python3
"""The processor time that a commit of a consumer group costs the brokers.

usage: commits.py CAUDAL SESSIONS [--groups N] [--brokers N] [--seconds S] [--dir FOLDER]

Each group has one member, which commits one partition again as soon as its last commit is answered. SESSIONS is the program of
`benches/sessions`. Prints one line of JSON.
"""

import argparse
import contextlib
import json
import os
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "tests", "faults"))

import lifeline
from catchup import processor
from cluster import in_folder


def measure(cluster, sessions, groups, seconds):
    brokers = cluster.brokers
    cluster.must("topic", "create", "t", "-p", "1", "-r", str(len(brokers)))
    cluster.must("bench", "produce", "--topic", "t", "--records", "1000", "--no-verify")
    command = [sessions, brokers[0].address, "commits", str(groups), str(seconds)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, preexec_fn=lifeline.tie) as members:
        # The members join, and count from a quarter of the time on. This watches the middle of what they count.
        time.sleep(seconds / 2)
        spent, since = sum(map(processor, brokers)), time.monotonic()
        time.sleep(seconds / 2)
        cores = (sum(map(processor, brokers)) - spent) / (time.monotonic() - since)
        said = dict(word.split("=") for word in members.communicate()[0].split())
    commits = int(said["commits"])
    return {"brokers": len(brokers), "commits_per_second": commits, "processor_us_each": round(1e6 * cores / commits, 1)}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("caudal")
    parser.add_argument("sessions")
    parser.add_argument("--groups", type=int, default=1000)
    parser.add_argument("--brokers", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=12)
    parser.add_argument("--dir")
    asked = parser.parse_args()
    with (
        tempfile.TemporaryDirectory(prefix="caudal-commits-", dir=asked.dir) as folder,
        contextlib.closing(in_folder(os.path.abspath(asked.caudal), folder, asked.brokers)) as cluster,
    ):
        cluster.start()
        print(json.dumps(measure(cluster, asked.sessions, asked.groups, asked.seconds)))


if __name__ == "__main__":
    lifeline.main(main)
