"""MirrorMaker 2 in dedicated mode copies a compacted topic and its configuration changes from Apache Kafka to Caudal."""

import random

from tests.engines.brokers import EAGER
from tests.engines.checks import check, wait_until
from tests.engines.load import Load
from tests.engines.programs import output
from tests.engines.topics import Topics

SOURCE, COPY = "accounts", "old.accounts"
INTERNAL = [f"mm2-{kind}.old.internal" for kind in ("configs", "offsets", "status")]


def updates(accounts):
    """Lines of KEY=VALUE, a tenth of them tombstones, which are also applied to `accounts`."""
    rng = random.Random(1)
    while True:
        key = f"account{rng.randrange(1000)}"
        if rng.randrange(10) == 0:
            accounts.pop(key, None)
        else:
            accounts[key] = str(rng.randrange(10**9))
        yield f"{key}={accounts.get(key, '')}"


def start(brokers, programs, kafka):
    settings = {
        "clusters": "old,new",
        "old.bootstrap.servers": kafka,
        "new.bootstrap.servers": brokers.bootstrap,
        "old->new.enabled": "true",
        "old->new.topics": SOURCE,
        # This topic is on the single Kafka broker. Those on Caudal keep their default replication factors, 2 and 3.
        "offset-syncs.topic.replication.factor": 1,
        "sync.topic.acls.enabled": "false",
        "sync.topic.configs.interval.seconds": 2,
        "new.offset.flush.interval.ms": 1000,
        "new.producer.enable.idempotence": "true",
    }
    return programs.java("mirror", "org.apache.kafka.connect.mirror.MirrorMaker", settings, "--clusters", "new")


def tool(kafka, name, *arguments):
    """Runs one of Kafka's tools on the source topic. run.sh has set CLASSPATH."""
    output("java", f"org.apache.kafka.tools.{name}", "--bootstrap-server", kafka, "--topic", SOURCE, *arguments)


def wait_for_config(brokers, what, expected):
    def config():
        return {key: value for key, value in brokers.config(COPY).items() if key in expected}

    wait_until(what, config, {key: str(value) for key, value in expected.items()})


def wait_for_copy(brokers, source, accounts):
    ends = source.ends(SOURCE)
    wait_until(f"each of {sum(ends.values())} records was copied once", lambda: brokers.topics.ends(COPY), ends)
    check(f"the copy has the newest values of {len(accounts)} accounts", brokers.topics.state(COPY), accounts)


def run(brokers, programs, kafka):
    accounts, source = {}, Topics(kafka)
    lines = updates(accounts)
    created = ["--config", "cleanup.policy=compact", "--config", "delete.retention.ms=3600000"]
    tool(kafka, "TopicCommand", "--create", "--partitions", "2", *created)
    mirror = start(brokers, programs, kafka)
    for topic in (*INTERNAL, COPY, "heartbeats", "old.checkpoints.internal"):
        brokers.wait_for_topic(topic, "compact")
    wait_for_config(brokers, "the copy has the configuration of the source", {"delete.retention.ms": 3_600_000})
    load = Load(programs, source.producer(SOURCE), lines)
    brokers.kill_leader(COPY)
    load.finish()
    wait_for_copy(brokers, source, accounts)
    check("the copy equals the source, record by record", sorted(brokers.topics.read(COPY)) == sorted(source.read(SOURCE)))

    mirror.stop()
    brokers.clean("mm2-offsets.old.internal", "mm2-status.old.internal")
    mirror = start(brokers, programs, kafka)
    written, load = load.count, Load(programs, source.producer(SOURCE), lines)
    brokers.wait_for_records(COPY)
    load.finish()
    wait_for_copy(brokers, source, accounts)

    # The change is made on Kafka only: the copy is cleaned because it arrives. It comes last because Kafka cleans, too.
    added = ",".join(f"{key}={value}" for key, value in EAGER.items())
    tool(kafka, "ConfigCommand", "--alter", "--add-config", added, "--delete-config", "delete.retention.ms")
    wait_for_config(brokers, "the new settings and the reset to a default have arrived", EAGER | {"delete.retention.ms": 86_400_000})
    brokers.wait_until_cleaned(COPY, written + load.count)
    check("the cleaned copy has the same values", brokers.topics.state(COPY), accounts)
    mirror.stop()
