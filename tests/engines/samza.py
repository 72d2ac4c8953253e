"""A Samza job is killed under load. Later it loses its state directory, and restores it from the cleaned topics."""

import json
import shutil
import signal
from pathlib import Path

from tests.engines.brokers import EAGER
from tests.engines.checks import check, wait_until
from tests.engines.load import Load
from tests.engines.sales import Sales

JOB = Path(__file__).with_name("SamzaTotals.java")
CHANGELOG, CHECKPOINTS = "totals-changelog", "__samza_checkpoint_ver_1_for_totals_1"


def job_settings(brokers, state):
    return {
        "app.name": "totals",
        "processor.id": 0,
        "job.jmx.enabled": "false",
        "job.coordinator.factory": "org.apache.samza.standalone.PassthroughJobCoordinatorFactory",
        "job.default.system": "kafka",
        "job.logged.store.base.dir": state,
        "task.name.grouper.factory": "org.apache.samza.container.grouper.task.SingleContainerGrouperFactory",
        "task.checkpoint.factory": "org.apache.samza.checkpoint.kafka.KafkaCheckpointManagerFactory",
        "task.commit.ms": 1000,
        "systems.kafka.consumer.bootstrap.servers": brokers.bootstrap,
        "systems.kafka.producer.bootstrap.servers": brokers.bootstrap,
        # Samza's client defaults to acks=1, with which a leader change loses records.
        "systems.kafka.producer.acks": "all",
        "systems.kafka.producer.enable.idempotence": "true",
        "systems.kafka.default.stream.samza.offset.default": "oldest",
        "serializers.registry.text.class": "org.apache.samza.serializers.StringSerdeFactory",
        "stores.totals.factory": "org.apache.samza.storage.kv.RocksDbKeyValueStorageEngineFactory",
        "stores.totals.key.serde": "text",
        "stores.totals.msg.serde": "text",
        "stores.totals.changelog": f"kafka.{CHANGELOG}",
        # Without a cache, each sale is one record in the changelog.
        "stores.totals.object.cache.size": 0,
        "stores.totals.write.batch.size": 0,
    }


def checkpointed(topics):
    """For each partition of the input, the offset at which the job would resume."""
    # Samza writes each checkpoint in two formats; this reads the first.
    values = [value for key, value in topics.state(CHECKPOINTS).items() if json.loads(key)["type"] == "checkpoint"]
    entries = [entry for value in values for entry in json.loads(value).values()]
    return {int(entry["partition"]): int(entry["offset"]) + 1 for entry in entries if entry["stream"] == "sales"}


def kill_after_checkpoint(brokers, job):
    """Kills the job while it has written totals that its last checkpoint does not cover."""

    def is_ahead():
        return len(brokers.topics.read("by-shop")) > sum(checkpointed(brokers.topics).values()) > 0

    brokers.kill_when(job, "it is ahead of its checkpoint", is_ahead)


def finish(brokers, job, load, sales):
    load.finish()
    # Samza restores a store as of its last checkpoint. With min.compaction.lag.ms=0, only the latest state can be restored.
    wait_until("the checkpoints cover all sales", lambda: checkpointed(brokers.topics), brokers.topics.ends("sales"))
    job.stop(signal.SIGKILL)
    sales.wait_for_totals(brokers.topics, "by-shop", sales.by_shop)
    brokers.alter(CHANGELOG, EAGER)
    brokers.wait_until_cleaned(CHANGELOG, sales.count)
    sales.wait_for_totals(brokers.topics, CHANGELOG, sales.by_shop)


def run(brokers, programs):
    for topic in ("sales", "by-shop"):
        brokers.create(topic, 2)
    sales, state = Sales(), programs.directory / "state"
    settings = job_settings(brokers, state)
    job = programs.java("samza", JOB, settings)
    for topic in (CHANGELOG, CHECKPOINTS):
        brokers.wait_for_topic(topic, "compact")
    check("the changelog has Samza's compaction lag", brokers.config(CHANGELOG)["min.compaction.lag.ms"], str(4 * 3_600_000))
    load = Load(programs, brokers.topics.producer("sales"), sales)
    brokers.kill_leader(CHANGELOG)
    kill_after_checkpoint(brokers, job)
    job = programs.java("samza", JOB, settings)
    finish(brokers, job, load, sales)
    repeated = len(brokers.topics.read("by-shop")) - sales.count
    check(f"the job processed {repeated} sales again, and counted them once", repeated > 0)
    brokers.clean(CHECKPOINTS)

    # New sales add to the old keys, so the totals are right only if the store and the checkpoints are restored.
    shutil.rmtree(state)
    job = programs.java("samza", JOB, settings)
    load = Load(programs, brokers.topics.producer("sales"), sales)
    brokers.wait_for_records(CHANGELOG, 3000)
    finish(brokers, job, load, sales)
    # Sums alone would also be right if the job had started again from the first sale.
    check("the job wrote one total for each sale", len(brokers.topics.read("by-shop")), sales.count + repeated)
