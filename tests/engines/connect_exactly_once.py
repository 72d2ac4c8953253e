"""Debezium as an exactly-once source copies each change once although a broker and the worker are killed."""

import json
from collections import Counter

from tests.engines import postgres
from tests.engines.checks import check
from tests.engines.connect import ROWS, TOPIC, changes, connector_settings, start_worker, wait_for_copy, worker_settings
from tests.engines.load import Load
from tests.engines.rest import Api

# Without the delay, the next worker takes over the tasks of the killed one at once.
WORKER = {"exactly.once.source.support": "enabled", "scheduled.rebalance.max.delay.ms": 0}
# Transactions of a second, so that the worker can be killed in one.
CONNECTOR = {"exactly.once.support": "required", "transaction.boundary": "interval", "transaction.boundary.interval.ms": "1000"}


def run(brokers, programs):
    api = Api()
    settings = worker_settings(brokers, programs, api) | WORKER
    # Not compacted, so that duplicates would remain.
    brokers.create(TOPIC, 2)
    with postgres.running(programs) as database:
        database.query(f"CREATE TABLE stock (id int PRIMARY KEY, units int); INSERT INTO stock SELECT generate_series(0, {ROWS - 1}), 1")
        worker = start_worker(programs, api, settings)
        api.call("PUT", "/connectors/shop/config", connector_settings(database) | CONNECTOR)
        brokers.wait_for_records(TOPIC, 1)
        load = Load(programs, database.psql, changes())
        brokers.kill_leader(TOPIC)
        brokers.kill_in_transaction(worker, TOPIC)
        worker = start_worker(programs, api, settings)
        brokers.wait_for_records(TOPIC)
        load.finish()
        wait_for_copy(brokers, database)
        worker.stop()

    operations = Counter(json.loads(record.value)["op"] if record.value else "tombstone" for record in brokers.topics.read(TOPIC))
    # Of ten statements, one inserts, eight update and one deletes.
    rounds = load.count // 10
    expected = {"r": ROWS, "c": rounds, "u": 8 * rounds, "d": rounds, "tombstone": rounds}
    check(f"it has one event for each of {ROWS} rows and {load.count} changes", dict(operations), expected)
    brokers.check_aborted(TOPIC)
