"""If continuing would lose or duplicate rows, caudal-lake stops and names the cause."""

from lake.tests import s3
from lake.tests.harness import Lake
from lake.tests.mock_server import serving


def test_retention_that_overtakes_the_table_stops_it_until_the_gap_is_accepted(lake):
    lake.create()
    lake.produce({"n": 0})
    lake.load()
    lake.produce({"n": 1}, {"n": 2}, {"n": 3})
    lake.broker.must("topic", "trim", lake.topic, "--before-offset", "3", "--yes")
    assert "--accept-gap" in lake.load(code=1)
    assert lake.rows("n") == [(0,)]
    lake.load("--accept-gap")
    assert lake.rows("n") == [(0,), (3,)]


def test_a_topic_that_was_created_again_stops_the_table(lake):
    lake.create()
    lake.produce({"n": 0})
    lake.load()
    lake.broker.must("topic", "delete", lake.topic, "--yes")
    lake.create()
    lake.produce({"n": 1}, {"n": 2})
    assert "created again" in lake.load(code=1)
    assert lake.rows("n") == [(0,)]


def test_new_partitions_stop_only_an_upsert_table(lake, tmp_path):
    appends = Lake(lake.broker, lake.programs, lake.topic, str(tmp_path / "appends"))
    lake.create()
    lake.produce({"n": 0}, keys=[0])
    lake.load("--mode", "upsert")
    appends.load()
    lake.broker.must("topic", "add-partitions", lake.topic, "--count", "1")
    lake.produce({"n": 1}, keys=[0], options=("-p", "1"))
    assert "partitions" in lake.load("--mode", "upsert", code=1)
    appends.load()
    assert (lake.rows("n"), appends.rows("n")) == ([(0,)], [(0,), (1,)])


def test_a_moved_directory_is_rejected(lake, tmp_path):
    before, after = (Lake(lake.broker, lake.programs, lake.topic, str(tmp_path / name)) for name in ("before", "after"))
    lake.create()
    lake.produce({"n": 0})
    before.load()
    (tmp_path / "before").rename(after.to)
    assert before.to in after.load(code=1)


def test_a_store_that_ignores_conditional_writes_is_rejected(lake):
    written = []

    def respond(method, path):
        if method == "PUT":
            written.append(path)
            return 200, b""
        if method == "POST":
            return 200, b"<DeleteResult></DeleteResult>"
        return (200, b"<ListBucketResult></ListBucketResult>") if "list-type" in path else (404, b"")

    lake.create()
    lake.produce({"n": 0})
    with serving(respond) as endpoint:
        assert "conditional" in Lake(lake.broker, lake.programs, lake.topic, f"s3://{s3.BUCKET}/lake", endpoint).load(code=1)
    assert not [path for path in written if lake.topic in path]
