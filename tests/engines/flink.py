"""Flink's exactly-once sink writes one total for each sale although a broker is killed, and the job before and after a checkpoint."""

import signal
from pathlib import Path

from tests.engines.checks import check, wait_until
from tests.engines.load import Load
from tests.engines.sales import Sales

JOB = Path(__file__).with_name("FlinkTotals.java")
OPENS = [f"--add-opens=java.base/java.{package}=ALL-UNNAMED" for package in ("lang", "util")]
LOOPBACK = {f"{server}.bind-{key}": "127.0.0.1" for server, key in (("rest", "address"), ("jobmanager", "host"), ("taskmanager", "host"))}


def latest_checkpoint(directory):
    return max((metadata.parent for metadata in directory.glob("*/chk-*/_metadata")), key=lambda path: int(path.name.removeprefix("chk-")))


def kill_before_commit(brokers, job, hold, checkpoints):
    """Kills the job after a checkpoint is complete, but before its transactions are committed. Returns their records."""
    hold.touch()
    wait_until("a task holds back the commit of a checkpoint", lambda: any(hold.parent.glob("hold-*")))
    number = min(int(path.name.removeprefix("hold-")) for path in hold.parent.glob("hold-*"))
    wait_until(f"checkpoint {number} is complete", lambda: any(checkpoints.glob(f"*/chk-{number}/_metadata")))
    job.stop(signal.SIGKILL)
    hold.unlink()
    return set(brokers.topics.read("by-product", "read_uncommitted")) - set(brokers.topics.read("by-product"))


def run(brokers, programs, jars, naming):
    for topic in ("sales", "by-product"):
        brokers.create(topic, 2)
    sales, checkpoints = Sales(), programs.directory / "checkpoints"
    hold = programs.directory / "hold"
    settings = {
        "bootstrap.servers": brokers.bootstrap,
        "transaction.naming": naming,
        "hold.file": hold,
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
    uncommitted = kill_before_commit(brokers, job, hold, checkpoints)
    job = programs.java(jars, main, settings | {"execution.state-recovery.path": latest_checkpoint(checkpoints)}, options=OPENS)
    brokers.wait_for_records("by-product")
    load.finish()
    sales.wait_for_totals(brokers.topics, "by-product", sales.by_product)
    job.stop()
    check("it has one total for each sale", len(brokers.topics.read("by-product")), sales.count)
    recovered = uncommitted & set(brokers.topics.read("by-product"))
    check(f"the last job has committed {len(recovered)} records that its predecessor wrote", len(recovered) > 0)
    brokers.check_aborted("by-product")
