"""Ids and conditional writes, compared with Nats-Msg-Id and key-value updates of NATS JetStream. It needs Go 1.25 and Python 3.11.

One server without TLS receives values of 100 bytes, and ids of 36. Caudal always syncs. NATS runs on its defaults, with which it does
not, and with `sync_interval: always`. The client is key_load/. Every repeat of `publish` and `conditional` has a new server.

publish       records per second and CPU time per record, with and without ids, for calls of 100 records. NATS gets 100 pipelined
              requests.
window        the same with ids on an empty server, while it is filled with --ids ids, and afterwards; also RssAnon, and the rate of
              retries of random earlier calls. NATS has --nats-ids, and does not sync.
conditional   writes of one record per second. Each caller writes to its own keys in turn, with the version that its last write has
              returned. Caudal's plain writes go to a topic with an index, and to one without.

Every receipt is checked, and so is the number of stored records. Earlier ids must be duplicates, and a write with an old version must
fail. Prints a line of JSON for each row and system, with the median, minimum and maximum of the repeats.
"""

import argparse
import os
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial

from tests.testbed import Broken, wait_until

from .arguments import add_caudal, add_count
from .builds import Sample
from .key_stores import Store, empty_caudal, empty_nats, programs
from .results import report, spread
from .turns import Case, measure_in_turns

ROWS = ("publish", "window", "conditional")
CALL_RECORDS = 100
REPEATED_RECORDS = 10_000
# A window is filled in steps of so many records, whose rates show whether it slows down.
FILL_RECORDS = 1_000_000

Server = Callable[[], AbstractContextManager[Store]]


def add_options(parser: argparse.ArgumentParser) -> None:
    add_caudal(parser)
    parser.add_argument("--only", nargs="+", choices=ROWS, default=ROWS, help="the rows to measure (default: all)")
    add_count(parser, "--ids", 10_000_000, "ids within Caudal's window")
    parser.add_argument("--nats-ids", type=int, metavar="N", help="ids within the window of NATS; 0 leaves NATS out of all rows (default: a tenth of --ids)")
    add_count(parser, "--keys", 10, "keys of each caller in the row conditional")
    add_count(parser, "--partitions", 4, "partitions of the topic")
    add_count(parser, "--callers", 16, "concurrent calls, each on its own connection")
    parser.add_argument("--seconds", type=float, default=1.5, help="duration of each run (default: 1.5)")
    add_count(parser, "--repeats", 3, "repeats")


class Writes:
    """Runs loads on a server, and checks that it has stored exactly their new records."""

    def __init__(self, store: Store, **flags: object) -> None:
        self.store = store
        self.flags = flags
        self.count = 0

    def run(self, load: str, **flags: object) -> Sample:
        options = self.store.options
        run = self.store.run(load, **({"callers": options.callers, "seconds": options.seconds, "earlier": self.count} | self.flags | flags))
        if load != "repeat":
            self.count += int(run["records"])
        if (stored := self.store.stored()) != self.count:
            raise Broken(f"the server has {stored} records instead of {self.count}")
        return {
            "records_per_second": run["records"] / run["seconds"],
            "server_us_per_record": run["server_seconds"] * 1e6 / run["records"],
            "client_us_per_record": run["client_seconds"] * 1e6 / run["records"],
            "peak_memory_mb": run["memory_mb"],
        }


@contextmanager
def caudal(options: argparse.Namespace, is_indexed: bool = False) -> Iterator[Store]:
    with empty_caudal(options, options.keys, is_indexed) as store:
        wait_until("the index is active", lambda: not is_indexed or store.describe()["key_index"]["active"])
        yield store


def nats_servers(options: argparse.Namespace) -> dict[str, Server]:
    systems = {"NATS": False, "NATS, synced": True} if options.nats_ids else {}
    return {system: partial(empty_nats, options, options.keys, is_synced) for system, is_synced in systems.items()}


def warm_publisher(store: Store, has_ids: bool) -> Writes:
    """A topic's first id changes its settings, which is not measured."""
    writes = Writes(store, per_call=CALL_RECORDS, ids=has_ids)
    writes.run("publish", records=CALL_RECORDS, callers=1)
    os.sync()
    return writes


def measure_publish(server: Server, has_ids: bool) -> Sample:
    with server() as store:
        writes = warm_publisher(store, has_ids)
        sample = writes.run("publish")
        if has_ids:
            writes.run("repeat", records=10 * CALL_RECORDS)
        return sample


def publish(options: argparse.Namespace) -> None:
    servers: dict[str, Server] = {"Caudal": partial(caudal, options), **nats_servers(options)}
    cases: list[Case] = [
        ({"row": "publish", "system": system, "has_ids": has_ids}, partial(measure_publish, server, has_ids))
        for system, server in servers.items()
        for has_ids in (False, True)
    ]
    measure_in_turns(options, cases)


def measure_window(options: argparse.Namespace, system: str, server: Server, ids: int) -> None:
    subject: dict[str, object] = {"row": "window", "system": system}
    # Not in turns with the full server, whose merges would slow it down.
    measure_in_turns(options, [(subject | {"state": "empty"}, partial(measure_publish, server, True))])

    with server() as store:
        writes = warm_publisher(store, has_ids=True)
        empty_mb = store.memory_mb()
        steps = [writes.run("publish", records=min(FILL_RECORDS, ids - first)) for first in range(0, ids, FILL_RECORDS)]
        full_mb = store.memory_mb()
        memory = {"memory_mb": round(full_mb, 2), "memory_bytes_per_id": round((full_mb - empty_mb) * 1e6 / ids, 2)}
        subject["ids"] = ids
        report(subject | {"state": "filling"} | {name: spread([step[name] for step in steps]) for name in steps[0]} | memory)

        measure_in_turns(options, [(subject | {"state": "full"}, partial(writes.run, "publish"))])
        measure_in_turns(options, [(subject | {"state": "full, retries"}, partial(writes.run, "repeat", records=REPEATED_RECORDS))])


def window(options: argparse.Namespace) -> None:
    measure_window(options, "Caudal", partial(caudal, options), options.ids)
    if options.nats_ids:
        measure_window(options, "NATS", nats_servers(options)["NATS"], options.nats_ids)


def conditional(options: argparse.Namespace) -> None:
    def measure(server: Server, is_conditional: bool) -> Sample:
        with server() as store:
            writes = Writes(store, conditional=is_conditional)
            writes.run("update", callers=1, keys=1, seconds=0)
            os.sync()
            return writes.run("update")

    indexed = partial(caudal, options, is_indexed=True)
    systems: list[tuple[str, Server, bool]] = [
        ("Caudal, no index", partial(caudal, options), False),
        ("Caudal", indexed, False),
        ("Caudal", indexed, True),
        *((system, server, True) for system, server in nats_servers(options).items()),
    ]
    cases: list[Case] = [
        ({"row": "conditional", "system": system, "is_conditional": is_conditional}, partial(measure, server, is_conditional))
        for system, server, is_conditional in systems
    ]
    measure_in_turns(options, cases)


def run(options: argparse.Namespace) -> None:
    options.nats_ids = options.ids // 10 if options.nats_ids is None else options.nats_ids
    with programs(options, options.nats_ids > 0, "--nats-ids"):
        for row in (publish, window, conditional):
            if row.__name__ in options.only:
                row(options)
