"""Flink's exactly-once sink writes one total for each sale although a broker and the job are killed."""

from pathlib import Path

from tests.engines.checks import check
from tests.engines.load import Load
from tests.engines.sales import Sales

JOB = Path(__file__).with_name("FlinkTotals.java")
OPENS = [f"--add-opens=java.base/java.{package}=ALL-UNNAMED" for package in ("lang", "util")]
LOOPBACK = {f"{server}.bind-{key}": "127.0.0.1" for server, key in (("rest", "address"), ("jobmanager", "host"), ("taskmanager", "host"))}


def latest_checkpoint(directory):
    return max((metadata.parent for metadata in directory.glob("*/chk-*/_metadata")), key=lambda path: int(path.name.removeprefix("chk-")))


def run(brokers, programs, jars, naming):
    for topic in ("sales", "by-product"):
        brokers.create(topic, 2)
    sales, checkpoints = Sales(), programs.directory / "checkpoints"
    settings = {
        "bootstrap.servers": brokers.bootstrap,
        "transaction.naming": naming,
        "execution.checkpointing.interval": "2s",
        "execution.checkpointing.dir": checkpoints.as_uri(),
        "execution.checkpointing.externalized-checkpoint-retention": "RETAIN_ON_CANCELLATION",
        "restart-strategy.type": "fixed-delay",
        "restart-strategy.fixed-delay.attempts": 5,
        "parallelism.default": 2,
        **LOOPBACK,
    }
    main = programs.compile(jars, JOB)
    job = programs.java(jars, main, settings, options=OPENS)
    load = Load(programs, brokers.topics.producer("sales"), sales)
    brokers.kill_leader("by-product")
    brokers.kill_in_transaction(job, "by-product")
    # The transaction timeout is an hour, so the new job has to end the transactions of the killed one.
    job = programs.java(jars, main, settings | {"execution.state-recovery.path": latest_checkpoint(checkpoints)}, options=OPENS)
    brokers.wait_for_records("by-product")
    load.finish()
    sales.wait_for_totals(brokers.topics, "by-product", sales.by_product)
    job.stop()
    check("it has one total for each sale", len(brokers.topics.read("by-product")), sales.count)
    brokers.check_aborted("by-product")
