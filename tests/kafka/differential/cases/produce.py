"""Produce and InitProducerId."""

from tests.kafka.differential.batches import CONTROL, GZIP, LOG_APPEND_TIME, TRANSACTIONAL, batch, legacy_message
from tests.kafka.differential.calls import (
    EARLIEST,
    LATEST,
    create,
    delete_records,
    delete_topics,
    fetch,
    first,
    init_producer,
    list_offsets,
    produce,
    topic_id,
)
from tests.kafka.differential.session import case

HOUR = 3_600_000
LAST_SEQUENCE = 2**31 - 1


def unusual_batches(now):
    two, plain = [now, now + 5], batch([now])
    return {
        "plain": batch(two),
        "gzip": batch(two, attributes=GZIP),
        "null value": batch(two, value=None),
        "timestamps out of order": batch([now + 5, now, now + 2]),
        "no timestamp": batch([-1]),
        "negative timestamp": batch([-5]),
        "max timestamp -1": batch(two, max_time=-1),
        "max timestamp -1, gzip": batch(two, attributes=GZIP, max_time=-1),
        "max timestamp too small": batch(two, max_time=now),
        "max timestamp too small, gzip": batch(two, attributes=GZIP, max_time=now),
        "max timestamp too large": batch(two, max_time=now + 9),
        "max timestamp too large, gzip": batch(two, attributes=GZIP, max_time=now + 9),
        "timestamp in two hours": batch([now + 2 * HOUR]),
        "timestamp in two hours, not in the header": batch([now, now + 2 * HOUR], max_time=now),
        "log append time": batch(two, attributes=LOG_APPEND_TIME),
        "base offset 7": batch(two, base_offset=7),
        "leader epoch 7": batch(two, leader_epoch=7),
        "no records": batch([]),
        "count too large": batch(two, count=3, last_delta=2),
        "count too small": batch(two, count=1, last_delta=0),
        "last offset delta too large": batch(two, last_delta=5),
        "offset deltas with a gap": batch(two, deltas=[0, 2]),
        "offset deltas with a gap, gzip": batch(two, deltas=[0, 2], attributes=GZIP),
        "control batch": batch(two, attributes=CONTROL),
        "transactional batch": batch(two, attributes=TRANSACTIONAL, producer=(5, 0, 0)),
        "unknown codec": batch(two, attributes=6),
        "sequence without a producer id": batch(two, producer=(-1, 0, 0)),
        "producer id without a sequence": batch(two, producer=(5, 0, -1)),
        "producer id without an epoch": batch(two, producer=(5, -1, 0)),
        "wrong checksum": plain[:-1] + b"\1",
        "truncated": plain[:-1],
        "two batches": plain + plain,
        "format 1": legacy_message(now),
        "empty": b"",
        "larger than max.message.bytes": batch([now], value=bytes(3000)),
        "larger than max.message.bytes before gzip": batch([now], value=bytes(3000), attributes=GZIP),
    }


@case("records")
def batch_validation(s):
    batches = unusual_batches(s.now)
    create(s, "t", len(batches), {"max.message.bytes": "2000"})
    for partition, (name, records) in enumerate(batches.items()):
        if first(s.check(name, produce(s, "t", records, partition)), "errorCode") == 0:
            s.check(f"{name}, read back", fetch(s, "t", {partition: 0}))
            s.check(f"{name}, by time", list_offsets(s, "t", s.now + 1, [partition]))


@case("records", "Produce")
def produce_requests(s):
    create(s, "t", 2)
    records = batch([s.now])
    for acks in (-1, 1, 2, -2):
        s.check(f"acks={acks}", produce(s, "t", records, acks=acks))
    s.check("unknown topic", produce(s, "missing", records))
    s.check("invalid topic name", produce(s, "not valid", records))
    s.check("unknown partition", produce(s, "t", records, 2))
    s.check("negative partition", produce(s, "t", records, -1))
    s.check("no topics", produce(s, "t", records, topicData=[]))
    partitions = [dict(index=index, records=records) for index in (0, 5, 1)]
    data = dict(name=s.name("t"), topicId=topic_id(s, "t"), partitionData=partitions)
    s.check("one of three partitions is unknown", produce(s, "t", None, topicData=[data]))
    s.check("transactional id with a plain batch", produce(s, "t", records, transactionalId="id"))
    s.check("timeout of 0 with acks=1", produce(s, "t", records, acks=1, timeoutMs=0))


@case("records")
def topic_settings_on_produce(s):
    settings = {"append": ("message.timestamp.type", "LogAppendTime"), "gzip": ("compression.type", "gzip")}
    settings |= {"plain": ("compression.type", "uncompressed"), "recent": ("message.timestamp.before.max.ms", str(HOUR))}
    for topic, setting in settings.items():
        create(s, topic, 2, [setting])
        for attributes in (0, GZIP):
            s.check(topic, produce(s, topic, batch([s.now, s.now + 1], bytes(500), attributes=attributes)))
            s.check(f"{topic}, old record", produce(s, topic, batch([s.now - 2 * HOUR, s.now], bytes(500), attributes=attributes)))
            s.check(f"{topic}, no timestamp", produce(s, topic, batch([-1], bytes(500), attributes=attributes)))
        s.check(f"{topic}, read back", fetch(s, topic, {0: 0}))
        produce(s, topic, batch([s.now]), 1)
        s.check(f"{topic}, small batch, read back", fetch(s, topic, {1: 0}))


@case("records", "InitProducerId")
def producer_ids(s):
    producer = first(s.check("new", init_producer(s)), "producerId")
    s.check("negative timeout", init_producer(s, transactionTimeoutMs=-1))
    s.check("current id and epoch", init_producer(s, producerId=producer, producerEpoch=0))
    s.check("id without an epoch", init_producer(s, producerId=producer))
    s.check("empty transactional id", init_producer(s, transactionalId=""))


@case("records")
def idempotence(s):
    # Each is a series of epoch and sequence, for batches of two records.
    series = {
        "retry": [(0, 0), (0, 2), (0, 2), (0, 0)],
        "retry of the sixth last batch": [*((0, sequence) for sequence in range(0, 12, 2)), (0, 2), (0, 0)],
        "gap": [(0, 0), (0, 4), (0, 2)],
        "overlap": [(0, 0), (0, 1)],
        "first sequence 7": [(0, 7), (0, 9)],
        "first epoch 3": [(3, 0), (3, 2)],
        "new epoch": [(0, 0), (1, 0), (0, 2), (0, 0)],
        "new epoch with sequence 2": [(0, 0), (1, 2)],
        "wrap-around": [(0, LAST_SEQUENCE - 1), (0, 0)],
        "wrap-around within a batch": [(0, LAST_SEQUENCE), (0, 1)],
    }
    create(s, "t", len(series))
    producer = first(init_producer(s), "producerId")
    for partition, (name, steps) in enumerate(series.items()):
        produce(s, "t", batch([s.now]), partition)
        for number, step in enumerate(steps, 1):
            s.check(f"{name}, batch {number}", produce(s, "t", batch([s.now] * 2, producer=(producer, *step)), partition))


@case("records")
def forgotten_producer(s):
    create(s, "t")
    producer = first(init_producer(s), "producerId")
    send = lambda sequence, producer=producer: produce(s, "t", batch([s.now], producer=(producer, 0, sequence)))  # noqa: E731
    s.check("first", send(0))
    s.check("id that was never issued", send(0, 1 << 40))
    delete_records(s, "t", LATEST)
    s.check("after DeleteRecords", send(1))
    delete_topics(s, "t")
    s.check("after the topic was deleted", send(2))
    create(s, "t")
    s.check("after the topic was recreated", send(2))


@case("records", "Produce", stateful=True)
def random_records(s):
    create(s, "t", 2)
    s.at_least(ListOffsets=7)
    producer, sequences, ends, pick = first(init_producer(s), "producerId"), [0, 0], [0, 0], s.random
    for _ in range(40):
        partition, action = pick.randrange(2), pick.choice(["produce", "produce", "idempotent", "idempotent", "fetch", "fetch", "offsets", "delete"])
        times, offset = [s.now + pick.randrange(50) for _ in range(pick.randint(1, 4))], pick.randint(-1, ends[partition] + 1)
        if action in ("produce", "idempotent"):
            skipped = 3 if sequences[partition] and pick.random() < 0.2 else 0
            identity = (producer, 0, sequences[partition] + skipped) if action == "idempotent" else (-1, -1, -1)
            records = batch(times, pick.randbytes(pick.randrange(200)), identity, pick.choice([0, GZIP]))
            if first(s.check(action, produce(s, "t", records, partition)), "errorCode") == 0:
                ends[partition] += len(times)
                sequences[partition] += len(times) * (action == "idempotent")
            if action == "idempotent" and pick.random() < 0.3:
                s.check("retry", produce(s, "t", records, partition))
        elif action == "fetch":
            limits = dict(partitionMaxBytes=pick.choice([1, 400, 1 << 20]))
            s.check(action, fetch(s, "t", {partition: offset}, limits, maxBytes=pick.choice([1, 700, 1 << 20]), isolationLevel=pick.randrange(2)))
        elif action == "offsets":
            s.check(action, list_offsets(s, "t", pick.choice([EARLIEST, LATEST, times[0], times[0]]), [partition]))
        else:
            s.check(action, delete_records(s, "t", offset, partition))
