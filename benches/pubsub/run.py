"""Measures the Pub/Sub listener in alternating pairs of runs, and prints lines of JSON. Needs Go. See benches/README.md."""

import argparse
from collections.abc import Iterator
from functools import partial

from benches.pubsub import paired
from benches.pubsub.paired import Bench, Results
from testbed import lifeline

BATCHES = (100, 1000)
# Go's client sends its acknowledgements every 100 ms, so its default limit allows about 10,000 messages a second on any server.
DEFAULT_OUTSTANDING, RAISED_OUTSTANDING = 1000, 20_000


def publish(bench: Bench) -> Iterator[Results]:
    for batch in BATCHES:
        run = partial(bench.run, batch=batch)
        yield {"batch": batch, **bench.pairs(produce=partial(run, "produce"), publish=partial(run, "publish"))}


def relay(bench: Bench) -> Iterator[Results]:
    follower = bench.drain_last()
    for batch in BATCHES:
        run = partial(bench.run, "publish", batch=batch)
        yield {"batch": batch, **bench.pairs(direct=run, relayed=partial(run, follower))}


def receive(bench: Bench) -> Iterator[Results]:
    default = partial(bench.run, "receive", outstanding=DEFAULT_OUTSTANDING, backlog=max(1, bench.options.backlog // 15))
    raised = partial(bench.run, "receive", outstanding=RAISED_OUTSTANDING, backlog=bench.options.backlog)
    yield {"outstanding": {"default": DEFAULT_OUTSTANDING, "raised": RAISED_OUTSTANDING}, **bench.pairs(default=default, raised=raised)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--backlog", type=int, default=300_000, help="messages in a run of receive (default: %(default)s)")
    paired.main(parser, {"publish": (publish, 1), "relay": (relay, 3), "receive": (receive, 1)})


if __name__ == "__main__":
    lifeline.main(main)
