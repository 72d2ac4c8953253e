"""Compacted topics, apart from the cleaning itself, whose time the brokers choose."""

from tests.kafka.differential.batches import GZIP, batch
from tests.kafka.differential.calls import APPEND, SET, SUBTRACT, alter_configs, create, delete_records, describe_configs, fetch, produce
from tests.kafka.differential.session import case


@case("records", "Produce")
def compacted_keys(s):
    create(s, "t", configs={"cleanup.policy": "compact"})
    times = [s.now] * 3
    s.check("keys", produce(s, "t", batch(times, keys=[b"a", b"", b"b"])))
    s.check("tombstone", produce(s, "t", batch([s.now], value=None, keys=[b"c"])))
    s.check("one record without a key", produce(s, "t", batch(times, keys=[b"d", None, b"e"])))
    s.check("one record without a key, gzip", produce(s, "t", batch(times, attributes=GZIP, keys=[b"d", b"e", None])))
    s.check("read back", fetch(s, "t", {0: 0}))


@case("records", "DeleteRecords")
def compacted_deletions(s):
    for topic, policy in {"compact": "compact", "both": "compact,delete"}.items():
        create(s, topic, configs={"cleanup.policy": policy})
        produce(s, topic, batch([s.now] * 2, keys=[b"a", b"b"]))
        s.check(policy, delete_records(s, topic, 1))


@case("admin")
def compacted_settings(s):
    create(s, "t")
    for step, (operation, value) in enumerate([(APPEND, "compact"), (APPEND, "compact"), (SUBTRACT, "delete"), (APPEND, "delete")]):
        s.check(f"change {step}", alter_configs(s, "t", (operation, "cleanup.policy", value)))
        s.check(f"result {step}", describe_configs(s, "t", ["cleanup.policy"]))
    lags = (SET, "min.compaction.lag.ms", "2"), (SET, "max.compaction.lag.ms", "1")
    s.check("minimum lag above the maximum", alter_configs(s, "t", *lags))
