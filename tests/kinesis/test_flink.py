"""The sources and the sink of Flink's Kinesis connector."""

from collections import Counter
from subprocess import Popen

import pytest

from tests.testbed import wait_until
from tests.engines.flink import LOOPBACK, OPENS
from tests.kinesis.scenario import Application, Reader, create, survive_faults
from tests.kinesis.sdks import Account, Boto3, java


class CountingJob(Application):
    """`counts` has the last count that the job printed for each key."""

    def __init__(self, process: Popen[str]) -> None:
        self.counts: dict[str, int] = {}
        super().__init__(process)

    def read(self) -> None:
        for line in self.process.stdout:
            key, data, count = line.split()
            self.counts[key] = int(count)
            self.ledger.add(key, data)


# KinesisStreamsSource has no fan-out in connector 4.
@pytest.mark.parametrize("source, mode", [("KinesisStreamsSource", "POLLING"), ("FlinkKinesisConsumer", "POLLING"), ("FlinkKinesisConsumer", "EFO")])
def test_a_job_counts_and_copies_every_record_despite_kills_and_more_shards(source, mode, start, spawn):
    brokers = start(3)
    account = Account.anonymous(brokers)
    call = Boto3(account)
    arn = create(call)
    create(call, "copies")
    settings = {
        "source.class": source,
        "source.arn": arn,
        "aws.endpoint": account.endpoint,
        "aws.region": "us-east-1",
        "aws.credentials.provider": "ENV_VAR",
        "flink.stream.initpos": "TRIM_HORIZON",
        "flink.stream.recordpublisher": mode,
        "flink.stream.efo.consumername": "copy",
        "flink.shard.discovery.intervalmillis": 1000,
        "execution.checkpointing.interval": "1s",
        "restart-strategy.type": "fixed-delay",
        "restart-strategy.fixed-delay.attempts": 10,
        "parallelism.default": 2,
        **LOOPBACK,
    }
    job = spawn(java("flink", *OPENS, "FlinkCopy", *(f"{key}={value}" for key, value in settings.items())), account.environment)
    application = CountingJob(job)
    # In connector 4, each source starts a child shard without waiting for its parents.
    writer = survive_faults(brokers, call, application, drain_before_growth=True)
    # A retried put may be stored twice, so the expected counts come from the stream.
    orders = Reader(call)
    wait_until("the stream is read", lambda: orders.poll() and orders.received.keys() >= writer.acknowledged.keys())
    stored = Counter(data.partition(":")[0] for data in orders.received.values())
    wait_until("the counts are exact", lambda: application.counts == stored, details=lambda: f"{application.counts} instead of {stored}")
    assert len(call("ListStreamConsumers", StreamARN=arn)["Consumers"]) == (mode == "EFO")
    # The sink has several requests in flight and retries single records, so it promises no order.
    copies = Reader(call, "copies")
    wait_until("all records are copied", lambda: copies.poll() and set(copies.received.values()) == set(writer.acknowledged.values()))
