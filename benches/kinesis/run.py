"""Measures the Kinesis listener in alternating pairs of runs, and prints lines of JSON. Needs Go. See benches/README.md."""

import argparse
from collections.abc import Iterator
from functools import partial
from itertools import product

from benches.pubsub import paired
from benches.pubsub.paired import Bench, Results
from testbed import lifeline

# PutRecords takes at most 500 records.
CASES = list(product(("json", "cbor"), (100, 500)))


def put(bench: Bench) -> Iterator[Results]:
    for encoding, batch in CASES:
        produce = partial(bench.run, "produce", batch=batch, keyed=True)
        put_records = partial(bench.run, f"put-{encoding}", listener="kinesis", batch=batch)
        yield {"encoding": encoding, "batch": batch, **bench.pairs(produce=produce, put_records=put_records)}


def relay(bench: Bench) -> Iterator[Results]:
    follower = bench.drain_last()
    for encoding, batch in CASES:
        run = partial(bench.run, f"put-{encoding}", listener="kinesis", batch=batch)
        yield {"encoding": encoding, "batch": batch, **bench.pairs(direct=run, relayed=partial(run, follower))}


def main() -> None:
    paired.main(argparse.ArgumentParser(description=__doc__), {"put": (put, 1), "relay": (relay, 3)}, ["kinesis.listen=127.0.0.1:0"])


if __name__ == "__main__":
    lifeline.main(main)
