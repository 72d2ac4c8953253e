"""Reads from a restarted broker whose files are not in the page cache."""

import argparse
import re
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from benches.cloud import page_cache
from tests.testbed import Broken

from ..lab import Lab, Sample, Size, pids
from ..reads import consumed_orders, get_flags, page_flags, printed_orders
from ..row import Load, Metric, Row
from ..servers import RECORDS, all_orders, broker, restart, topic_with_orders

# Longer loads would find most of the records in the cache again.
SECONDS = 0.3


def disk_bytes(pid: int) -> int:
    return int(re.findall(r"^read_bytes: (\d+)", Path(f"/proc/{pid}/io").read_text(), re.MULTILINE)[0])


def evicted(prepare: Callable[[Lab], Callable[[], Sample]], lab: Lab) -> Sample:
    run = prepare(lab)
    restart(broker(lab))
    [pid] = pids(broker(lab))
    page_cache.evict(Path(broker(lab).brokers[0].data), pid)

    before = disk_bytes(pid)
    sample = run()
    if disk_bytes(pid) == before:
        raise Broken("the broker has read nothing from a disk; pass --dir")
    return sample


def cached(prepare: Callable[[Lab], Callable[[], Sample]], lab: Lab) -> Sample:
    run = prepare(lab)
    lab.execute(["cksum", *(path for path in Path(broker(lab).brokers[0].data).rglob("*") if path.is_file())])
    return run()


def consume(lab: Lab) -> Callable[[], Sample]:
    return partial(consumed_orders, lab, broker(lab), topic_with_orders(lab, broker(lab)))


def pages(lab: Lab) -> Callable[[], Sample]:
    flags = page_flags(topic_with_orders(lab, broker(lab))) | {"address": broker(lab).address, "seconds": SECONDS}
    return lambda: lab.calls(pids(broker(lab)), flags)


def gets(lab: Lab) -> Callable[[], Sample]:
    flags = get_flags(lab, broker(lab), lab.size.of(2 * RECORDS)) | {"callers": 16, "seconds": SECONDS}
    return lambda: lab.calls(pids(broker(lab)), flags)


def cat(lab: Lab) -> Sample:
    directory = lab.path("cold")
    directory.mkdir()
    (directory / "orders").write_bytes(all_orders(lab))
    page_cache.evict(directory, pids(broker(lab))[0])
    return printed_orders(lab, [], ["cat", directory / "orders"])


def rows(size: Size, options: argparse.Namespace) -> Iterator[Row]:
    yield Row("cold-consume", Metric.TIME, Load("cold `consume`", partial(evicted, consume)), Load("cold `cat`", cat, is_foreign=True))
    for name, prepare in (("pages", pages), ("gets", gets)):
        yield Row(f"cold-{name}", Metric.TIME, Load(f"cold {name}", partial(evicted, prepare)), Load(f"cached {name}", partial(cached, prepare)))
