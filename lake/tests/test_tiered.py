"""Topics with tiered storage."""

from lake.tests.harness import Lake
from tests.testbed import tiered


def test_records_that_are_only_in_remote_storage_become_rows(lake: Lake) -> None:
    # A sealed segment beyond local retention is uploaded without waiting for the interval.
    lake.broker.must("topic", "create", lake.topic, "-p", "1", *tiered.MINIMAL_LOCAL_RETENTION, "-c", "segment.bytes=1MiB")
    lake.produce(*({"id": number, "padding": "x" * 10_000} for number in range(300)))
    lake.broker.wait_until("a local segment is deleted", lambda: tiered.partitions(lake.broker, lake.topic)[0]["remote"]["local_start"] > 0)
    lake.load()
    assert lake.rows("_src_offset", "id") == [(number, number) for number in range(300)]
