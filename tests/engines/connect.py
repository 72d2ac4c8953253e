"""Distributed Kafka Connect copies a PostgreSQL table to a compacted topic with Debezium, and restarts from cleaned topics."""

import itertools
import json
import random

from tests.engines import postgres
from tests.engines.brokers import EAGER
from tests.engines.checks import check, wait_until
from tests.engines.load import Load
from tests.engines.rest import Api

TOPIC = "shop.public.stock"
INTERNAL = {"config": "connect-configs", "offset": "connect-offsets", "status": "connect-status"}
ROWS = 1000


def changes():
    """Statements that insert, update and delete. Each changes one row, so each causes at least one record."""
    rng, rows, ids = random.Random(1), list(range(ROWS)), itertools.count(ROWS)
    while True:
        rows.append(next(ids))
        yield f"INSERT INTO stock VALUES ({rows[-1]}, 0);"
        for _ in range(8):
            yield f"UPDATE stock SET units = units + {rng.randint(1, 99)} WHERE id = {rng.choice(rows)};"
        yield f"DELETE FROM stock WHERE id = {rows.pop(rng.randrange(len(rows)))};"


def worker_settings(brokers, programs, api):
    # Each directory in `plugin.path` is one plugin.
    plugins = programs.directory / "plugins"
    plugins.mkdir()
    (plugins / "debezium").symlink_to(programs.jars / "debezium")
    return {
        "bootstrap.servers": brokers.bootstrap,
        "group.id": "connect",
        "listeners": api.url,
        "key.converter": "org.apache.kafka.connect.json.JsonConverter",
        "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        "key.converter.schemas.enable": "false",
        "value.converter.schemas.enable": "false",
        "offset.flush.interval.ms": 1000,
        "plugin.path": plugins,
        "plugin.discovery": "service_load",
        **{f"{kind}.storage.topic": topic for kind, topic in INTERNAL.items()},
    }


def connector_settings(database):
    topic = {"replication.factor": 3, "partitions": 2, "cleanup.policy": "compact", **EAGER}
    return {
        "name": "shop",
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "plugin.name": "pgoutput",
        "topic.prefix": "shop",
        "database.hostname": "127.0.0.1",
        "database.port": str(database.port),
        "database.user": "postgres",
        "database.dbname": "postgres",
        **{f"topic.creation.default.{key}": str(value) for key, value in topic.items()},
    }


def start_worker(programs, api, settings):
    worker = programs.java("connect", "org.apache.kafka.connect.cli.ConnectDistributed", settings)
    wait_until("the worker is healthy", lambda: api.poll("/health") is not None)
    return worker


def copy(brokers):
    """The table according to the topic. A deleted row counts until its tombstone follows."""
    events = {json.loads(key)["id"]: json.loads(value) for key, value in brokers.topics.state(TOPIC).items()}
    return {row: event["after"] and event["after"]["units"] for row, event in events.items()}


def wait_for_copy(brokers, database):
    table = {int(row): int(units) for row, units in database.query("SELECT id, units FROM stock")}
    wait_until(f"the topic equals the table: {len(table)} rows, {sum(table.values())} units", lambda: copy(brokers), table)
    return table


def removable_tombstones(brokers):
    """Cleaning always keeps the last record of a partition, so that consumers can reach the end offset."""
    records = brokers.topics.read(TOPIC)
    last = {record.partition: record.offset for record in records}
    return sum(record.value is None and record.offset < last[record.partition] for record in records)


def run(brokers, programs):
    api, statements = Api(), changes()
    settings = worker_settings(brokers, programs, api)
    with postgres.running(programs) as database:
        database.query(f"CREATE TABLE stock (id int PRIMARY KEY, units int); INSERT INTO stock SELECT generate_series(0, {ROWS - 1}), 1")
        worker = start_worker(programs, api, settings)
        for topic in INTERNAL.values():
            brokers.wait_for_topic(topic, "compact")
        connector = connector_settings(database)
        api.call("PUT", "/connectors/shop/config", connector)
        brokers.wait_for_topic(TOPIC, "compact")
        wait_for_copy(brokers, database)

        load = Load(programs, database.psql, statements)
        brokers.kill_leader(TOPIC)
        # The new configuration makes records of the configuration topic obsolete.
        connector["max.batch.size"] = "500"
        api.call("PUT", "/connectors/shop/config", connector)
        brokers.wait_for_records(TOPIC)
        load.finish()
        wait_for_copy(brokers, database)
        worker.stop()
        brokers.clean(*INTERNAL.values())

        ends, written = brokers.topics.ends(TOPIC), ROWS + load.count
        load = Load(programs, database.psql, statements)
        worker = start_worker(programs, api, settings)
        check("it has the connector's latest configuration", api.call("GET", "/connectors/shop/config"), connector)
        brokers.wait_for_records(TOPIC)
        load.finish()
        table = wait_for_copy(brokers, database)
        worker.stop()

    added = [record for record in brokers.topics.read(TOPIC) if record.offset >= ends[record.partition] and record.value]
    operations = {json.loads(record.value)["op"] for record in added}
    check("the connector resumed from its offset, without a second snapshot", "u" in operations and "r" not in operations)
    brokers.wait_until_cleaned(TOPIC, written + load.count)
    check("tombstones are among them", removable_tombstones(brokers) > 0)
    brokers.alter(TOPIC, {"delete.retention.ms": 1000})
    wait_until("the tombstones have expired", lambda: removable_tombstones(brokers), 0)
    check("the topic still equals the table", copy(brokers), table)
