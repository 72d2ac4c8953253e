"""The CPU time that a consumer group's commit costs the brokers.

Each group has one member, which commits one partition again as soon as its last commit is acknowledged. Prints one line of JSON.
"""

import argparse
import subprocess
import time

from testbed import Broken, lifeline

from .arguments import add_caudal, add_count, program
from .brokers import running
from .results import report


def add_options(parser: argparse.ArgumentParser) -> None:
    add_caudal(parser)
    parser.add_argument("sessions", type=program, help="the binary of benches/sessions")
    add_count(parser, "--groups", 1000, "consumer groups")
    add_count(parser, "--brokers", 3, "brokers")
    add_count(parser, "--seconds", 12, "duration of the load")


def run(options: argparse.Namespace) -> None:
    with running(options, options.caudal, options.brokers) as cluster:
        cluster.must("topic", "create", "t", "-p", "1", "-r", str(options.brokers))
        cluster.fill("t", 1000)
        command = [options.sessions, cluster.brokers[0].address, "commits", str(options.groups), str(options.seconds)]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, preexec_fn=lifeline.tie) as members:
            # The members join, and count from a quarter of the time on. This watches the middle of what they count.
            time.sleep(options.seconds / 2)
            cores = cluster.busy_cores(options.seconds / 2)
            printed = members.communicate()[0]
        if members.returncode:
            raise Broken(f"{options.sessions} exited with {members.returncode}")
        commits = int(dict(word.split("=") for word in printed.split())["commits"])
        report({"brokers": options.brokers, "commits_per_second": commits, "processor_us_each": round(1e6 * cores / commits, 1)})
