"""Fetch, ListOffsets and OffsetForLeaderEpoch."""

from tests.kafka.differential.batches import GZIP, batch
from tests.kafka.differential.calls import (
    EARLIEST,
    LATEST,
    MAX_TIMESTAMP,
    create,
    delete_records,
    delete_topics,
    epoch_end,
    fetch,
    fetch_request,
    first,
    list_offsets,
    metadata,
    produce,
    topic_id,
)
from tests.kafka.differential.session import case


def fill(s):
    """Two partitions with two batches of about 1 kB each, and an empty one. Returns their leader epoch."""
    create(s, "t", 3)
    for partition in (0, 1):
        produce(s, "t", batch([s.now + 10, s.now + 30, s.now + 20], bytes(300)), partition)
        produce(s, "t", batch([s.now + 40, s.now + 60, s.now + 60], s.random.randbytes(900), attributes=GZIP), partition)
    return first(metadata(s, "t", version=12), "leaderEpoch")


@case("records", "Fetch")
def fetch_requests(s):
    epoch, both = fill(s), {0: 0, 1: 0}
    for offset in (0, 1, 5, 6, 7, -1, -2):
        s.check(f"offset {offset}", fetch(s, "t", {0: offset}))
    s.check("empty partition", fetch(s, "t", {2: 0}))
    s.check("unknown partition", fetch(s, "t", {0: 0, 3: 0, -1: 0}))
    s.check("unknown topic", fetch(s, "missing", {0: 0}))
    s.check("no topics", fetch(s, "t", {}))
    s.check("read committed", fetch(s, "t", {0: 0, 2: 0}, isolationLevel=1))
    for limit in (0, 1, 1500, 2500, 3500):
        s.check(f"max bytes {limit}", fetch(s, "t", both, maxBytes=limit))
        s.check(f"partition max bytes {limit}", fetch(s, "t", both, dict(partitionMaxBytes=limit)))
    s.check("max bytes 1 after an empty partition", fetch(s, "t", {2: 0, 0: 0, 1: 0}, maxBytes=1))
    s.check("min bytes not reached", fetch(s, "t", both, minBytes=1 << 20, maxWaitMs=20))
    s.check("negative wait", fetch(s, "t", {2: 0}, maxWaitMs=-1, minBytes=-1))
    s.check("current leader epoch", fetch(s, "t", {0: 0}, dict(currentLeaderEpoch=epoch)))
    s.check("future leader epoch", fetch(s, "t", {0: 0}, dict(currentLeaderEpoch=epoch + 1)))
    s.check("last fetched epoch", fetch(s, "t", {0: 3}, dict(lastFetchedEpoch=epoch)))
    s.check("last fetched epoch, past the end", fetch(s, "t", {0: 9}, dict(lastFetchedEpoch=epoch)))
    s.check("rack", fetch(s, "t", {0: 0}, rackId="elsewhere"))
    s.check("debugging replica", fetch(s, "t", {0: 0}, replicaId=-2))
    s.check("replica", fetch(s, "t", {0: 0}, replicaId=7))
    waiting = s.begin("Fetch", **fetch_request(s, "t", {2: 0}, maxWaitMs=20_000))
    produce(s, "t", batch([s.now]), 2)
    s.check("woken by a record", waiting())
    delete_records(s, "t", 4)
    for offset in (3, 4):
        s.check(f"offset {offset} when the log starts at 4", fetch(s, "t", {0: offset}))
    delete_topics(s, "t")
    s.check("deleted topic", fetch(s, "t", {0: 4}))


@case("records", "Fetch", since=7)
def fetch_sessions(s):
    fill(s)
    session = s.check("open", fetch(s, "t", {0: 0, 1: 6}, sessionEpoch=0))["sessionId"]
    again = lambda epoch, offsets, **more: fetch(s, "t", offsets, sessionId=session, sessionEpoch=epoch, **more)  # noqa: E731
    s.check("nothing new", again(1, {0: 6}))
    produce(s, "t", batch([s.now]), 1)
    s.check("one new record", again(2, {}))
    s.check("add partitions", again(3, {1: 7, 2: 0, 9: 0}))
    s.check("forget partitions", again(4, {}, forgottenTopicsData=[dict(topic=s.name("t"), topicId=topic_id(s, "t"), partitions=[1, 9])]))
    s.check("wrong epoch", again(9, {}))
    s.check("right epoch after a wrong one", again(5, {}))
    s.check("close", again(-1, {0: 6}))
    s.check("closed", again(6, {}))
    s.check("epoch without a session", fetch(s, "t", {0: 0}, sessionEpoch=3))


@case("records", "ListOffsets")
def offset_lookups(s):
    epoch = fill(s)
    for timestamp in (0, LATEST, EARLIEST, MAX_TIMESTAMP, -4, -5, -6, -7):
        s.check(f"timestamp {timestamp}", list_offsets(s, "t", timestamp, [0, 2]))
    for delta in (10, 11, 25, 31, 60, 61):
        s.check("by time", list_offsets(s, "t", s.now + delta))
    s.check("read committed", list_offsets(s, "t", LATEST, isolationLevel=1))
    s.check("unknown partition", list_offsets(s, "t", LATEST, [0, 3, -1]))
    s.check("unknown topic", list_offsets(s, "missing", LATEST))
    s.check("partition named twice", list_offsets(s, "t", LATEST, [0, 0]))
    s.check("current leader epoch", list_offsets(s, "t", LATEST, epoch=epoch))
    s.check("future leader epoch", list_offsets(s, "t", LATEST, epoch=epoch + 1))
    s.check("replica id 0", list_offsets(s, "t", LATEST, replicaId=0))
    delete_records(s, "t", 2)
    for timestamp in (0, EARLIEST):
        s.check(f"timestamp {timestamp} after DeleteRecords", list_offsets(s, "t", timestamp))


@case("records", "OffsetForLeaderEpoch")
def leader_epochs(s):
    epoch = fill(s)
    s.check("current epoch", epoch_end(s, "t", epoch))
    s.check("empty partition", epoch_end(s, "t", epoch, partition=2))
    s.check("future epoch", epoch_end(s, "t", epoch + 1))
    s.check("no epoch", epoch_end(s, "t", -1))
    s.check("future current epoch", epoch_end(s, "t", epoch, epoch + 1))
    s.check("unknown partition", epoch_end(s, "t", epoch, partition=3))
    s.check("unknown topic", epoch_end(s, "missing", 0))
