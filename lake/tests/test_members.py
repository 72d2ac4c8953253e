"""Batch jobs end, and members notice changes, even if no record tells them to."""

import json
import threading
import os
import signal
from contextlib import closing

import pytest
from confluent_kafka import Producer

from lake.tests.harness import Lake, metric
from tests.testbed import PATIENCE, Broker, free_ports
from tests.engines.checks import wait_until

KAFKA = f"127.0.0.1:{free_ports(1)[0]}"


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    """A broker with a Kafka listener, for a transactional producer."""
    directory = tmp_path_factory.mktemp("broker")
    settings = [*(f"{listener}.listen=127.0.0.1:0" for listener in Broker.LISTENERS), f"kafka.listen={KAFKA}"]
    with closing(Broker(os.environ["CAUDAL_BIN"], directory / "data", directory / "broker.log", settings=settings)) as broker:
        broker.start()
        yield broker


def begin(lake, *numbers):
    """Writes these records in a transaction, and returns its producer."""
    producer = Producer({"bootstrap.servers": KAFKA, "transactional.id": f"{lake.topic}-{numbers[0]}", "enable.metrics.push": False})
    producer.init_transactions(PATIENCE)
    producer.begin_transaction()
    for n in numbers:
        producer.produce(lake.topic, json.dumps({"n": n}), partition=0)
    assert producer.flush(PATIENCE) == 0
    return producer


def wait_for_end(lake, end):
    """Markers are written after the producer has received its response."""

    def ends():
        [topic] = json.loads(lake.broker.must("topic", "describe", lake.topic, "--output", "json"))["topics"]
        return topic["partitions"][0]["high_watermark"]

    wait_until(f"the partition ends at {end}", ends, end)


def offsets(lake):
    return json.loads(lake.table().properties["caudal.offsets"])


def test_a_batch_job_passes_markers_and_aborted_records_and_stops_at_an_open_transaction(lake):
    lake.create()
    begin(lake, 0, 1).commit_transaction(PATIENCE)
    begin(lake, 2).abort_transaction(PATIENCE)
    wait_for_end(lake, 5)
    unfinished = begin(lake, 3)
    lake.produce({"n": 4})
    assert "stopped at an open transaction" in lake.load("--wait", "100ms", code=4)
    assert (lake.rows("n"), offsets(lake)) == ([(0,), (1,)], {"0": 5})
    commit = threading.Timer(2, unfinished.commit_transaction, [PATIENCE])
    commit.start()
    assert "open transaction" not in lake.load()
    commit.join()
    assert (lake.rows("n"), offsets(lake)) == ([(0,), (1,), (3,), (4,)], {"0": 8})


def test_retention_of_a_final_marker_is_not_a_gap(lake):
    lake.create()
    begin(lake, 0).commit_transaction(PATIENCE)
    member = lake.start()
    lake.wait_for("SELECT n FROM t", (0,))
    wait_until("the table has passed the marker", lambda: offsets(lake), {"0": 2})
    member.stop()
    lake.broker.must("topic", "trim", lake.topic, "--before-offset", "2", "--yes")
    lake.produce({"n": 1})
    lake.load()
    assert lake.rows("n") == [(0,), (1,)]


def test_each_copy_of_a_batch_job_exits_only_when_the_table_is_complete(lake, tmp_path):
    config, metrics = tmp_path / "lake.toml", f"127.0.0.1:{free_ports(1)[0]}"
    config.write_text(f'commit_interval = "1h"\nsession_timeout = "3s"\n[[table]]\ntopic = "{lake.topic}"\n')
    lake.create(2)
    lake.produce(*({"n": n} for n in range(100)), keys=range(100))
    # This member has read everything and committed nothing when it stops responding.
    frozen = lake.start("--config", config, "--metrics", metrics, name="frozen")
    wait_until("it owns both partitions", lambda: metric(metrics, "partitions"), 2)
    frozen.process.send_signal(signal.SIGSTOP)
    for copy in [lake.start("--config", config, "--exit-at-end", name=f"copy{number}") for number in range(3)]:
        assert copy.wait() == 0
        assert sum(offsets(lake).values()) == 100
    frozen.process.send_signal(signal.SIGCONT)
    frozen.stop()
    assert sorted(lake.rows("n")) == [(n,) for n in range(100)]


def test_a_shutdown_commits_what_was_read(lake, tmp_path):
    config, metrics = tmp_path / "lake.toml", f"127.0.0.1:{free_ports(1)[0]}"
    config.write_text(f'commit_interval = "1h"\n[[table]]\ntopic = "{lake.topic}"\n')
    lake.create()
    lake.produce({"n": 0})
    member = lake.start("--config", config, "--metrics", metrics)
    wait_until("it has read the record", lambda: metric(metrics, "records_read_total"), 1)
    member.stop()
    assert lake.rows("n") == [(0,)]


def test_a_running_member_follows_a_new_topic_only_if_gaps_are_accepted(lake, tmp_path):
    accepting = Lake(lake.broker, lake.programs, lake.topic, str(tmp_path / "accepting"))
    lake.create()
    lake.produce({"n": 0})
    strict, lenient = lake.start(), accepting.start("--accept-gap", name="accepting")
    for each in (lake, accepting):
        each.wait_for("SELECT n FROM t", (0,))
    for member in (strict, lenient):
        member.process.send_signal(signal.SIGSTOP)
    lake.broker.must("topic", "delete", lake.topic, "--yes")
    lake.create()
    lake.produce({"n": 1}, {"n": 2})
    for member in (strict, lenient):
        member.process.send_signal(signal.SIGCONT)
    assert (strict.wait(), lake.rows("n")) == (1, [(0,)])
    accepting.wait_for("SELECT n FROM t ORDER BY n", (0,), (1,), (2,))
    assert "created again" in accepting.status()["gaps"][0]


def test_a_partition_that_was_empty_at_first_can_have_a_gap(lake):
    lake.create()
    lake.load()
    lake.produce({"n": 0}, {"n": 1})
    lake.broker.must("topic", "trim", lake.topic, "--before-offset", "1", "--yes")
    assert "offsets 0 to 0 of partition 0 were deleted" in lake.load(code=1)


def test_an_upsert_table_that_may_have_missed_tombstones_stops(lake):
    settings = ("cleanup.policy=compact", "delete.retention.ms=1ms", "max.compaction.lag.ms=1")
    lake.broker.must("topic", "create", lake.topic, "-p", "1", *(part for setting in settings for part in ("-c", setting)))
    lake.produce({"n": 0}, keys=[0])
    lake.load("--mode", "upsert")
    lake.produce(None, {"n": 1}, keys=[0, 1])
    wait_until("key 0 is gone", lambda: lake.broker.must("consume", lake.topic, "-e", "-f", "%k"), b"1")
    assert "tombstones" in lake.load("--mode", "upsert", code=1)
    lake.load("--mode", "upsert", "--accept-gap")
    assert lake.rows("n") == [(0,), (1,)]


def test_a_truncate_event_can_be_accepted(lake):
    lake.create()
    lake.produce({"op": "c", "after": {"n": 0}}, {"op": "t"}, {"op": "c", "after": {"n": 1}}, keys=[0, 0, 1])
    lake.load("--mode", "debezium", "--accept-gap")
    assert lake.rows("n") == [(0,), (1,)]
    assert "truncated at offset 1" in lake.status()["gaps"][0]


def test_rows_of_very_many_days_are_read_correctly(lake):
    lake.create()
    lines = "".join(f'{n * 86_400_000 if n % 2 else 0} {{"n": {n}}}\n' for n in range(200))
    lake.broker.must("produce", lake.topic, "-f", r"%d %v\n", stdin=lines.encode())
    lake.load()
    assert (lake.rows("n"), lake.status()["data_files"]) == ([(n,) for n in range(200)], 2)
    assert lake.query("SELECT n FROM t WHERE _src_time = TIMESTAMPTZ '1970-01-08 00:00:00+00'").to_pylist() == [{"n": 7}]


def test_new_records_may_take_the_offsets_of_an_aborted_transaction_after_a_restore(lake, tmp_path):
    lake.create()
    begin(lake, 0).commit_transaction(PATIENCE)
    wait_for_end(lake, 2)
    lake.broker.must("backup", "create", str(tmp_path / "backup"), "--topic", lake.topic)
    begin(lake, 1).abort_transaction(PATIENCE)
    wait_for_end(lake, 4)
    lake.load()
    assert offsets(lake) == {"0": 4}
    lake.broker.must("topic", "delete", lake.topic, "--yes")
    lake.broker.must("backup", "restore", str(tmp_path / "backup"), "--skip-offsets", "0")
    lake.produce({"n": 2})
    lake.load()
    assert lake.rows("_src_offset", "n") == [(0, 0), (2, 2)]
