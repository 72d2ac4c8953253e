"""The rows whose state a coordinator keeps: jobs in a queue, and transactions."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial

from benches.cloud.load import SUSTAINED_SHARE, fill_journal
from benches.compare import usage
from benches.compare.light import topics
from benches.compare.rows import fast_ingest, producer
from benches.compare.streams import KIB
from benches.runner.deployment import Deployment
from benches.runner.row import CAUDAL, EACH_DURABILITY, KAFKA, NATS, ON_DEFAULTS, SYNCED_KAFKA, SYNCED_NATS, Row, Sample, headline

TRANSACTION_PARTITIONS = 2
# These clients take seconds to start, and write little.
WARM_UP_SECONDS = 12
# Kafka's default for the records between two syncs.
NEVER = 2**63 - 1


@contextmanager
def internal_topics_synced(deployment: Deployment) -> Iterator[None]:
    """For a synced Kafka, sets the cluster's default for `flush.messages`, which also reaches the topics that it has yet to create."""
    if deployment.turn.system != SYNCED_KAFKA:
        yield
        return
    set_default = partial(topics.alter, deployment.servers.ports[0], "", "log.flush.interval.messages", kind=topics.BROKER_RESOURCE)
    set_default(1)
    try:
        yield
    finally:
        set_default(NEVER)


def run(order: str, partitions: int, rate_unit: str, deployment: Deployment, seconds: float) -> Sample:
    with internal_topics_synced(deployment), deployment.java_topic(partitions) as java:
        work = partial(java.ask, f"{order} size=100 ms={seconds * 1000:.0f} {deployment.turn.settings}")
        return usage.observe(work, deployment, java, rate_unit)


def run_jobs(order: str, rate: int, partitions: int, deployment: Deployment, seconds: float) -> Sample:
    fill_journal(deployment)
    sample = run(f"jobs {order} rate={rate}", partitions, "jobs/s", deployment, seconds)
    return sample | {"sustained": sample["jobs/s"] >= SUSTAINED_SHARE * rate}


def kill_coordinator(deployment: Deployment, seconds: float) -> Sample:
    servers, java = deployment.servers, deployment.site.java()
    java.create(servers, deployment.name_topic(), deployment.is_synced, TRANSACTION_PARTITIONS)
    pids = " ".join(f"pid:{port}={pid}" for port, pid in zip(servers.ports, servers.pids))
    return {"seconds": java.ask(f"failover size=100 ms={seconds * 1000:.0f} {pids}")["seconds"], "JIT cores": 0}


def jobs(name: str, title: str, order: str, metrics: tuple[str, ...], linger: int = 0, nats: str = "window=1000", rate: int = 0, partitions: int = 4) -> Row:
    return Row(
        name, title, partial(run_jobs, order, rate, partitions), metrics, (*EACH_DURABILITY, NATS, SYNCED_NATS),
        table="jobs", unit_of_work="job", settings={KAFKA: [producer(64 * KIB, linger, is_idempotent=True)], NATS: [nats]},
        uses_java=True, warm_up_seconds=WARM_UP_SECONDS,
    )


def variant(row: Row, suffix: str, difference: str, order: str) -> Row:
    """With other settings of the share consumers, so without NATS. It follows rows that have warmed up most of its code."""
    [settings] = row.settings[KAFKA]
    return replace(
        row, name=f"{row.name}-{suffix}", title=f"{row.title}, {difference}", systems=EACH_DURABILITY,
        settings={KAFKA: [f"{settings} {order}"]}, warm_up_seconds=WARM_UP_SECONDS / 3,
    )


def job_cost(name: str, partitions: int, workers: int) -> Row:
    """This load is too light to warm up the client, which the busier rows do."""
    title = f"{partitions} partitions, {workers} workers"
    row = jobs(f"job-cost-{name}", title, f"workers={workers} take=1", ("CPU", "jobs/s"), rate=100, partitions=partitions)
    return replace(row, systems=(CAUDAL,), table="", warm_up_seconds=0)


def transactions(producers: int, title: str) -> Row:
    workload = partial(run, f"transactions producers={producers}", TRANSACTION_PARTITIONS, "transactions/s")
    return Row(
        f"transactions-{producers}", title, workload, ("transactions/s", "p99"),
        table="transactions", unit_of_work="transaction", uses_java=True, warm_up_seconds=WARM_UP_SECONDS,
    )


def bulk(name: str, title: str, commit_ms: int) -> Row:
    order = f"bulk commit-ms={commit_ms} producer:batch.size={256 * KIB}"
    return Row(name, title, partial(run, order, TRANSACTION_PARTITIONS, "records/s"), ("records/s",), uses_java=True)


SINGLE_JOBS = jobs("jobs-one", "16 workers that take one job at a time", "workers=16 take=1 backlog=400 burst=20", ("jobs/s", "CPU"), 1)
BATCHED_JOBS = jobs(
    "jobs-500", "4 workers that take 500 jobs at a time", "workers=4 take=500 backlog=20000 burst=500", ("jobs/s", "CPU"), 5, fast_ingest(1000, 250),
)
TRANSACTIONS = [transactions(1, "one transactional producer"), headline(transactions(16, "16 transactional producers"))]
INTERVAL = bulk("commit-100ms", "one producer at full speed, with a commit every 100 ms", 100)
IDEMPOTENT = bulk("idempotent", "one producer at full speed, without transactions", 0)
FAILOVER = Row("failover", "the coordinator is killed", kill_coordinator, ("seconds",), ON_DEFAULTS, uses_java=True, single_run_seconds=5)

ROWS = [
    headline(SINGLE_JOBS),
    variant(SINGLE_JOBS, "poll", "without `commitSync`", "only-poll=1"),
    BATCHED_JOBS,
    variant(BATCHED_JOBS, "limit", "and never more", "strict-limit=1"),
    variant(BATCHED_JOBS, "poll", "without `commitSync`", "only-poll=1"),
    jobs("jobs-live", "100 jobs a second for 4 workers", "workers=4 take=1", ("p50", "CPU"), rate=100),
    *TRANSACTIONS,
    job_cost("4", partitions=4, workers=4),
    job_cost("200", partitions=200, workers=4),
    job_cost("idle", partitions=4, workers=504),
]
