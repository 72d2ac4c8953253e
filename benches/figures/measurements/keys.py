"""Reads by key with the index, compared with the direct get of NATS JetStream. It needs Go 1.25 and Python 3.11.

One broker without TLS has a record with a value of 100 bytes for each key. They are written through Kafka's protocol, in batches of
16 kB. The client is key_load/, which gets uniformly random keys and verifies every value. The files are in the page cache.

gets      keys per second, CPU time per key and peak RssAnon, with 1 and 100 keys per call. NATS gets 100 keys both with a
          multi_last request and with 100 pipelined requests.
zstd      the same for zstd batches of 1 MB before compression
large     the same for --large-keys
restart   with --large-keys, the time from the start of the process until a get succeeds, after `kill -9` and after a graceful
          shutdown, with and without the index. NATS has --nats-keys.
failover  with --large-keys in one partition on three brokers, the time from `kill -9` of its leader until a get succeeds
produce   the rate of writing --large-keys records to a new topic, with and without the index. records_per_second includes the
          time until the index has caught up.
disk      the index's bytes per record with --large-keys, after its next checkpoint

The servers of the first three rows restart after they are filled, and take turns. Prints a line of JSON for each row and system, with
the median, minimum and maximum of the repeats.
"""

import argparse
from contextlib import ExitStack
from functools import partial

from .arguments import add_caudal, add_count
from .builds import Sample
from .key_stores import CaudalStore, Store, empty_caudal, filled_caudal, filled_nats, programs, replicated_caudal
from .results import report
from .turns import Case, measure_in_turns

ROWS = ("gets", "zstd", "large", "restart", "failover", "produce", "disk")
MANY_KEYS = 100
WARM_UP_SECONDS = 1


def add_options(parser: argparse.ArgumentParser) -> None:
    add_caudal(parser)
    parser.add_argument("--only", nargs="+", choices=ROWS, default=ROWS, help="the rows to measure (default: all)")
    add_count(parser, "--keys", 1_000_000, "keys of gets and zstd")
    parser.add_argument("--large-keys", type=int, metavar="N", help="keys of the other rows (default: ten times --keys)")
    parser.add_argument("--nats-keys", type=int, metavar="N", help="keys of NATS; 0 leaves it out (default: --keys)")
    add_count(parser, "--partitions", 4, "partitions of the topic")
    add_count(parser, "--callers", 16, "concurrent calls, each on its own connection")
    add_count(parser, "--seconds", 3, "duration of each run of gets")
    add_count(parser, "--repeats", 3, "repeats")


def gets(options: argparse.Namespace) -> None:
    def measure(store: Store, per_call: int, protocol: str = "") -> Sample:
        # Caches expire while the other servers have their turns.
        store.get(per_call, WARM_UP_SECONDS, protocol)
        return store.get(per_call, options.seconds, protocol)

    servers = [
        ("gets", "Caudal", filled_caudal(options, options.keys)),
        ("zstd", "Caudal", filled_caudal(options, options.keys, uses_zstd=True)),
        ("large", "Caudal", filled_caudal(options, options.large_keys)),
        *([("gets", "NATS", filled_nats(options, options.nats_keys))] if options.nats_keys else []),
    ]
    cases: list[Case] = []
    with ExitStack() as stack:
        for row, system, server in servers:
            if row not in options.only:
                continue
            store = stack.enter_context(server)
            store.restart(is_killed=False)
            subject = {"row": row, "system": system, "keys": store.keys}
            cases += [(subject | {"keys_per_call": count}, partial(measure, store, count)) for count in (1, MANY_KEYS)]
            if system == "NATS":
                cases.append((subject | {"system": "NATS, multi_last", "keys_per_call": MANY_KEYS}, partial(measure, store, MANY_KEYS, "nats-multi")))
        measure_in_turns(options, cases)


def restart(options: argparse.Namespace) -> None:
    def measure(store: Store) -> Sample:
        return {"seconds_after_kill": store.restart(is_killed=True), "seconds": store.restart(is_killed=False), "memory_mb": store.memory_mb()}

    servers = {
        "Caudal": filled_caudal(options, options.large_keys),
        "Caudal, no index": filled_caudal(options, options.large_keys, is_indexed=False),
        **({"NATS": filled_nats(options, options.nats_keys)} if options.nats_keys else {}),
    }
    # One after the other, so that the first kill directly follows the writes.
    for system, server in servers.items():
        with server as store:
            measure_in_turns(options, [({"row": "restart", "system": system, "keys": store.keys}, partial(measure, store))])


def failover(options: argparse.Namespace) -> None:
    def measure(store: CaudalStore) -> Sample:
        return {"seconds": store.fail_over()}

    for system, is_indexed in {"Caudal": True, "Caudal, no index": False}.items():
        with replicated_caudal(options, options.large_keys, is_indexed) as store:
            measure_in_turns(options, [({"row": "failover", "system": system, "keys": store.keys}, partial(measure, store))])


def produce(options: argparse.Namespace) -> None:
    def measure(is_indexed: bool) -> Sample:
        with empty_caudal(options, options.large_keys, is_indexed) as store:
            return store.write()

    systems = {"Caudal": True, "Caudal, no index": False}
    subject = {"row": "produce", "keys": options.large_keys}
    measure_in_turns(options, [(subject | {"system": system}, partial(measure, is_indexed)) for system, is_indexed in systems.items()])


def disk(options: argparse.Namespace) -> None:
    with filled_caudal(options, options.large_keys) as store:
        report({"row": "disk", "keys": store.keys, "index_bytes_per_record": round(store.index_bytes() / store.keys, 2)})


def run(options: argparse.Namespace) -> None:
    options.large_keys = options.large_keys or 10 * options.keys
    options.nats_keys = options.keys if options.nats_keys is None else options.nats_keys
    needs_nats = bool(options.nats_keys and {"gets", "restart"} & set(options.only))
    with programs(options, needs_nats, "--nats-keys"):
        gets(options)
        for row in (restart, failover, produce, disk):
            if row.__name__ in options.only:
                row(options)
