"""A table continues in a restored topic or a standby's copy, unless it is ahead of it."""

import json
import os
import shutil
import signal
from contextlib import closing
from pathlib import Path

import pytest

from lake.tests.harness import Lake
from tests.testbed import Broker
from tests.engines.checks import wait_until

UPSERT = ("--mode", "upsert")
long = pytest.mark.skipif(not os.environ.get("CAUDAL_LONG"), reason="waits for the cleaner or for another broker; set CAUDAL_LONG")

REUSING = ("--skip-offsets", "0")


class Source(Lake):
    """Its table is always in a directory."""

    def put(self, *numbers, options=()):
        self.produce(*({"n": n} for n in numbers), keys=[n % 10 for n in numbers], options=options)

    def numbers(self):
        return sorted(self.table().scan().to_arrow()["n"].to_pylist())

    def back_up(self):
        self.broker.must("backup", "create", f"{self.to}-backup", "--topic", self.topic)

    def restore(self, *options):
        self.broker.must("topic", "delete", self.topic, "--yes")
        self.broker.must("backup", "restore", f"{self.to}-backup", *options)

    def compact(self, offsets):
        """Waits until only these offsets are left."""
        settings = ("cleanup.policy=compact", "delete.retention.ms=1ms", "max.compaction.lag.ms=1")
        self.broker.must("topic", "alter", "--yes", self.topic, *(f"--set={setting}" for setting in settings))
        wait_until("it is compacted", lambda: self.broker.must("consume", self.topic, "-e", "-f", "%o"), offsets)

    def forget_last_records(self):
        """Release 0.3 did not store them."""
        for path in Path(self.location).glob("metadata/*.metadata.json"):
            metadata = json.loads(path.read_text())
            metadata["properties"].pop("caudal.last-records", None)
            path.write_text(json.dumps(metadata))


@pytest.fixture
def source(lake, tmp_path):
    return Source(lake.broker, lake.programs, lake.topic, str(tmp_path / "lake"))


@pytest.mark.parametrize("is_old", [False, True])
def test_a_restored_topic_continues_the_table(source, is_old):
    source.create(4)
    source.put(0, 1, options=("-p", "0"))
    source.produce({"n": 2}, b"{", options=("-p", "1"))
    source.put(3, options=("-p", "2"))
    source.load()
    source.broker.must("topic", "trim", source.topic, "-p", "2", "--before-offset", "1", "--yes")
    source.put(4, options=("-p", "1"))
    source.back_up()
    source.restore()
    source.put(5, options=("-p", "0"))
    if is_old:
        source.forget_last_records()
    source.load(*["--accept-gap"] * is_old)
    status = source.status()
    assert (source.numbers(), status["errors"], status["gaps"]) == ([0, 1, 2, 3, 4, 5], 1, [])


@pytest.mark.parametrize("is_old, options", [(False, REUSING), (True, REUSING), (False, ())])
def test_a_table_that_is_ahead_of_the_restored_topic_stops(source, is_old, options):
    source.create()
    source.put(0, 1)
    source.back_up()
    source.put(2)
    source.load()
    source.restore(*options)
    if is_old:
        source.forget_last_records()
    assert "ahead of the restored topic" in source.load(code=1)
    source.put(3, 4)
    assert "ahead of the restored topic" in source.load(code=1)
    source.load("--accept-gap")
    assert source.numbers() == [0, 1, 2, 3, 4]
    assert "ahead" in source.status()["gaps"][0]


def test_an_upsert_table_can_be_ahead_by_a_deletion(source):
    source.create()
    source.put(0, 1)
    source.back_up()
    source.produce(None, keys=[0])
    source.load(*UPSERT)
    source.restore("--skip-offsets", "100")
    assert "ahead" in source.load(*UPSERT, code=1)
    source.forget_last_records()
    assert "ahead" in source.load(*UPSERT, code=1)


@long
def test_compaction_may_remove_the_last_record_but_not_an_unseen_tombstone(source):
    late = Source(source.broker, source.programs, source.topic, f"{source.to}-late")
    source.create()
    source.put(0, 1)
    late.load(*UPSERT)
    source.produce(None, {"n": 2}, keys=[0, 2])
    source.load(*UPSERT)
    source.put(12)
    source.compact(b"14")
    source.back_up()
    source.restore()
    source.load(*UPSERT)
    assert source.numbers() == [1, 12]
    assert "differs" in late.load(*UPSERT, code=1)


@long
def test_a_failover_continues_only_a_table_that_is_not_ahead(source, tmp_path):
    standby, settings = source.broker, [f"{name}.listen=127.0.0.1:0" for name in (*Broker.LISTENERS, "kafka")]
    with closing(Broker(standby.binary, tmp_path / "main", tmp_path / "main.log", settings=settings)) as main:
        main.start()
        source.broker = main
        ahead = Source(main, source.programs, source.topic, f"{source.to}-ahead")
        source.create()
        source.put(0)
        source.load()
        source.put(1)
        copy = source.programs.start("migrate", standby.binary, "-b", standby.address, "migrate", "--from", main.ready["kafka"])
        wait_until("it is copied", lambda: standby.run("consume", source.topic, "-e", "-f", "%o")[1], b"01")
        copy.process.send_signal(signal.SIGKILL)
        copy.wait()
        source.put(2)
        ahead.load()
    source.broker = ahead.broker = standby
    assert "still being restored or copied" in ahead.load("--accept-gap", code=1)
    standby.must("migrate", "finish", "--force", "--yes")
    source.put(3)
    source.load()
    assert source.numbers() == [0, 1, 3]
    assert "ahead" in ahead.load(code=1)


@long
def test_an_older_data_directory_stops_the_table_although_the_topic_has_its_id(source, tmp_path):
    with closing(Broker(source.broker.binary, tmp_path / "data", tmp_path / "own.log")) as broker:
        source.broker = broker
        broker.start()
        source.create()
        source.put(0)
        broker.stop()
        shutil.copytree(broker.data, tmp_path / "copy")
        broker.start()
        source.put(1)
        source.load()
        broker.kill()
        broker.data = tmp_path / "copy"
        broker.start()
        source.put(2, 3)
        assert "ahead" in source.load(code=1)
        source.load("--accept-gap")
        assert source.numbers() == [0, 1, 2, 3]
