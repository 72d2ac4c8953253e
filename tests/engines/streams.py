"""Kafka Streams keeps a key-value store and a window store, and restores both from cleaned changelogs.

The job is shut down gracefully, and its producer is idempotent, so its totals are exact with at-least-once processing.
"""

import shutil
from pathlib import Path

from tests.engines.brokers import EAGER
from tests.engines.checks import check, wait_until
from tests.engines.load import Load
from tests.engines.sales import Sales

JOB = Path(__file__).with_name("StreamsTotals.java")
PRODUCTS, WINDOWS = "totals-products-changelog", "totals-windows-changelog"


def job_settings(brokers, state):
    return {
        "application.id": "totals",
        "bootstrap.servers": brokers.bootstrap,
        "state.dir": state,
        "default.key.serde": "org.apache.kafka.common.serialization.Serdes$StringSerde",
        "default.value.serde": "org.apache.kafka.common.serialization.Serdes$StringSerde",
        "commit.interval.ms": 1000,
        # Without a cache, each sale is one record in each changelog.
        "statestore.cache.max.bytes": 0,
    }


def wait_for_totals(brokers, sales):
    sales.wait_for_totals(brokers.topics, "by-product", sales.by_product)
    sales.wait_for_totals(brokers.topics, "by-window", sales.by_window)


def finish(brokers, job, load, sales):
    load.finish()
    wait_for_totals(brokers, sales)
    job.stop()
    for changelog in (PRODUCTS, WINDOWS):
        brokers.wait_until_cleaned(changelog, sales.count)


def run(brokers, programs):
    for topic in ("sales", "by-product", "by-window"):
        brokers.create(topic, 2)
    sales, state = Sales(), programs.directory / "state"
    settings = job_settings(brokers, state)
    job = programs.java("streams", JOB, settings)
    for changelog, policy in ((PRODUCTS, "compact"), (WINDOWS, "compact,delete")):
        brokers.wait_for_topic(changelog, policy)
        brokers.alter(changelog, EAGER)
    load = Load(programs, brokers.topics.producer("sales"), sales)
    brokers.kill_leader(WINDOWS)
    finish(brokers, job, load, sales)

    # New sales add to the old keys and windows, so the totals are right only if the stores are restored.
    shutil.rmtree(state)
    job = programs.java("streams", JOB, settings)
    load = Load(programs, brokers.topics.producer("sales"), sales)
    brokers.wait_for_records(WINDOWS, 3000)
    finish(brokers, job, load, sales)
    # Sums alone would also be right if the job had started again from the first sale.
    for topic in ("by-product", "by-window"):
        check(f"{topic} has one total for each sale", len(brokers.topics.read(topic)), sales.count)

    brokers.alter(WINDOWS, {"retention.ms": 1000})
    wait_until(f"retention has deleted the cleaned records of {WINDOWS}", lambda: len(brokers.topics.read(WINDOWS)), 0)
