"""Engines skip files by their partitions, so a wrong partition would hide rows."""

from datetime import UTC, datetime, timedelta

import pytest

START = datetime(1969, 12, 1, 23, 30, tzinfo=UTC)


@pytest.mark.parametrize("mode", ["append", "upsert"])
def test_filters_on_the_event_time_find_every_row(lake, mode):
    # The first commit has too many days. In an upsert table, the second one moves rows to other partitions.
    commits = [[None, *[100] * 3, *range(70)], [30, None, 31, 100, 9000]]
    lake.create()
    expected = {}
    for days, options in zip(commits, [["--partition-by", "created"], []]):
        times = [None if day is None else START + timedelta(days=day) for day in days]
        lake.produce(*({"created": at and at.isoformat()} for at in times), keys=range(len(times)))
        lake.load("--mode", mode, *options)
        expected |= dict(enumerate(times, len(expected) if mode == "append" else 0))
    assert lake.status()["partitioning"][-1] == "day(created)"
    new_year = datetime(1970, 1, 1, tzinfo=UTC)
    filters = {
        "created IS NULL": lambda at: at is None,
        f"created < '{new_year.isoformat()}'": lambda at: at and at < new_year,
        f"created >= '{new_year.isoformat()}'": lambda at: at and at >= new_year,
    }
    for text, matches in filters.items():
        count, scan = len(list(filter(matches, expected.values()))), lake.table().scan(text)
        assert (len(lake.query(f"FROM t WHERE {text}")), len(scan.to_arrow())) == (count, count), text
        assert len(scan.plan_files()) < len(lake.table().scan().plan_files())
