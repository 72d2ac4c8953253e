"""Commands that list topics, with 2,000 of them at the large size."""

import argparse
from collections.abc import Iterator
from functools import cache, partial

from ..lab import Lab, Sample, Size, expect, pids
from ..row import Load, Metric, Row
from ..servers import broker, command

RUNS = 5


@cache
def topics(lab: Lab) -> list[str]:
    names = [f"listed-{number:05}" for number in range(lab.size.of(200))]
    broker(lab).must("--timeout", "120s", "topic", "create", "-p", "1", *names)
    return names


def list_topics(arguments: str | None, lab: Lab) -> Sample:
    """Without arguments, kcat lists them."""
    cluster, names = broker(lab), topics(lab)
    words: list[object] = ["kcat", "-b", cluster.addresses("kafka"), "-L"]
    if arguments:
        words = command(cluster, *arguments.split(), *(names if "describe" in arguments else []))

    with lab.measuring(pids(cluster)) as sample:
        for _ in range(RUNS):
            output = lab.execute(words)
    text = output.read_text()
    expect("missing topics", [name for name in names if name not in text], [])
    sample.count = RUNS
    return sample


def rows(size: Size, options: argparse.Namespace) -> Iterator[Row]:
    for arguments in ("topic list", "topic describe", "cluster partitions"):
        load = Load(f"`{arguments}`, {size.of(200)} topics", partial(list_topics, arguments))
        yield Row(arguments.replace(" ", "-"), Metric.TIME, load, Load("`kcat -L`", partial(list_topics, None)))
