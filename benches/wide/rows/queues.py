"""The kinds of queues, and `--exec`, through the CLI."""

import argparse
from collections.abc import Iterator
from functools import partial

from ..lab import Lab, Sample, Size, expect, pids
from ..orders import orders
from ..row import Load, Metric, Row
from ..servers import broker, command, new_topic

JOBS, COMMANDS, KEYS = 20_000, 100, 10


def new_queue(lab: Lab, *flags: str) -> tuple[str, str]:
    """And its topic."""
    queue, topic = lab.name("queue"), new_topic(lab, broker(lab))
    broker(lab).must("queue", "create", queue, "--topic", topic, *flags)
    return queue, topic


def drain(queue_flags: list[str], produce_flags: list[str], lab: Lab) -> Sample:
    """It includes the writes, because a delay causes work from then on."""
    cluster, jobs = broker(lab), orders(lab.size.of(JOBS)).splitlines()
    queue, topic = new_queue(lab, *queue_flags)
    keyed = lab.file(b"".join(b"%d %s\n" % (number % KEYS, job) for number, job in enumerate(jobs)))

    with lab.measuring(pids(cluster)) as sample:
        lab.execute(command(cluster, "produce", topic, "-f", r"%k %v\n", *produce_flags), keyed)
        output = lab.execute(command(cluster, "consume", "--queue", queue, "-n", len(jobs)))
    expect("every job has arrived once", sorted(output.read_bytes().splitlines()) == jobs, True)
    sample.count = len(jobs)
    return sample


def run_commands(uses_queue: bool, lab: Lab) -> Sample:
    """Each job has a shell that prints a line."""
    cluster, count = broker(lab), lab.size.of(COMMANDS)
    words: list[object] = ["sh", "-c", f"for job in $(seq {count}); do sh -c echo; done"]
    if uses_queue:
        queue, topic = new_queue(lab)
        cluster.must("produce", topic, stdin=orders(count))
        words = command(cluster, "consume", "--queue", queue, "-n", count, "--exec", "echo")

    sample, output = lab.timed(pids(cluster), words)
    expect("the commands' output", output, b"\n" * count)
    sample.count = count
    return sample


def rows(size: Size, options: argparse.Namespace) -> Iterator[Row]:
    plain = Load("a plain queue", partial(drain, [], []))
    yield Row("queue-ordered", Metric.SERVER, Load(f"`--order key`, {KEYS} keys", partial(drain, ["--order", "key"], [])), plain)
    yield Row("queue-delayed", Metric.SERVER, Load("a delay of 2 s", partial(drain, ["--delays"], ["--deliver-at", "+2s"])), plain)
    yield Row("queue-exec", Metric.TIME, Load("`--exec`", partial(run_commands, True)), Load("a shell's loop", partial(run_commands, False), is_foreign=True))
