"""The source and the sink of Flink's Kinesis connector."""

import pytest

from testbed import wait_until
from tests.engines.flink import LOOPBACK, OPENS
from tests.kinesis.scenario import Application, Reader, create, survive_faults
from tests.kinesis.sdks import Account, Boto3, java


@pytest.mark.parametrize("mode", ["POLLING", "EFO"])
def test_a_job_copies_every_record_despite_kills_and_more_shards(mode, start, spawn):
    brokers = start(3)
    account = Account.anonymous(brokers)
    call = Boto3(account)
    arn = create(call)
    create(call, "copies")
    settings = {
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
    # FlinkKinesisConsumer starts a child shard without waiting for its parents.
    writer = survive_faults(brokers, call, Application(job), drain_before_growth=True)
    assert len(call("ListStreamConsumers", StreamARN=arn)["Consumers"]) == (mode == "EFO")
    # The sink has several requests in flight and retries single records, so it promises no order.
    copies = Reader(call, "copies")
    wait_until("all records are copied", lambda: copies.poll() and set(copies.received.values()) == set(writer.acknowledged.values()))
