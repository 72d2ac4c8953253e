"""Random changes of rows and columns in PostgreSQL reach the tables through Debezium, with the configuration in the guide.

CAUDAL_SEEDS is a range such as 0..3. Only the tables in STOPS may stop, and they must.
"""

import json
import os
import random
import re
import signal
from contextlib import closing
from pathlib import Path

import pytest

from lake.tests.duck import literal
from lake.tests.harness import Lake
from lake.tests.postgres.workload import Table
from tests.engines import connect, postgres
from tests.engines.brokers import Brokers
from tests.engines.checks import wait_until
from tests.engines.programs import Programs, output, print_logs
from tests.engines.rest import Api

GUIDE = Path(__file__).parents[3] / "docs/guides/lake.md"
SEEDS = range(*map(int, os.environ.get("CAUDAL_SEEDS", "0..3").split("..")))
# Each mode has a connector, and is the prefix of its topics.
MODES = {
    "debezium": {},
    "upsert": {
        "transforms": "flatten",
        "transforms.flatten.type": "io.debezium.transforms.ExtractNewRecordState",
        "transforms.flatten.delete.tombstone.handling.mode": "tombstone",
        "transforms.flatten.replace.null.with.default": "false",
    },
}
STOPS = {
    "truncated": ("TRUNCATE truncated", "was truncated"),
    "renamed": ("ALTER TABLE renamed RENAME id TO code", '"code" number'),
    "retyped": ("ALTER TABLE retyped ALTER id TYPE text", '"id" string'),
    "extended": ("ALTER TABLE extended DROP CONSTRAINT extended_pkey, ADD PRIMARY KEY (id, n)", '"id" number, "n" number'),
}


class Pipeline:
    def __init__(self, brokers, programs, database):
        self.brokers, self.programs, self.database, self.marks = brokers, programs, database, 0
        self.api = Api()

    def execute(self, statements):
        script = self.programs.directory / "script.sql"
        script.write_text("".join(f"{statement};\n" for statement in ["SET TimeZone = 'UTC'", *statements]))
        return output(*self.database.psql, "-f", script).decode().splitlines()

    def start_debezium(self):
        [block] = re.findall(r"```properties\n(connector\.class=.*?)```", GUIDE.read_text(), re.DOTALL)
        documented = dict(line.split("=") for line in block.splitlines() if not line.startswith("#"))
        api = self.api
        worker = connect.start_worker(self.programs, api, connect.worker_settings(self.brokers, self.programs, api))
        login = {key: value for key, value in connect.connector_settings(self.database).items() if key.startswith("database.")}
        topics = {"topic.creation.default.replication.factor": "1", "topic.creation.default.partitions": "3"}
        for mode, settings in MODES.items():
            names = dict.fromkeys(["topic.prefix", "slot.name", "publication.name"], mode)
            api.call("PUT", f"/connectors/{mode}/config", documented | login | topics | names | settings)
        return worker

    def wait_for_debezium(self):
        self.marks += 1
        self.execute([f"INSERT INTO marks VALUES ({self.marks})"])
        topics, marks = self.brokers.topics, {f"{mode}.public.marks" for mode in MODES}
        wait_until("the topics exist", lambda: marks <= set(topics.names()))
        wait_until("Debezium has caught up", lambda: {self.count_marks(mode) for mode in MODES}, {self.marks})

    def count_marks(self, mode):
        for task in self.api.call("GET", f"/connectors/{mode}/status")["tasks"]:
            assert task["state"] != "FAILED", task["trace"]
        return len(self.brokers.topics.state(f"{mode}.public.marks"))

    def lake(self, mode, name, to="live"):
        return Lake(self.brokers.brokers[0], self.programs, f"{mode}.public.{name}", str(self.programs.directory / to))

    def differences(self, lake, table):
        """PostgreSQL converts DuckDB's rows to the current types of the columns, as it has converted its own."""
        rows = [source_row(row, table) for row in lake.query("FROM t").to_pylist()]
        document = literal(json.dumps(rows, default=lambda value: f"\\x{value.hex()}" if isinstance(value, bytes) else str(value)))
        query = f"""
            WITH copy AS (SELECT id, key, value FROM json_populate_recordset(NULL::{table.name}, {document}) r, jsonb_each(to_jsonb(r))),
                source AS (SELECT id, key, value FROM {table.name} r, jsonb_each(to_jsonb(r)))
            SELECT id, key, 'extra', left(value::text, 60) FROM (TABLE copy EXCEPT ALL TABLE source) cells
            UNION ALL SELECT id, key, 'missing', left(value::text, 60) FROM (TABLE source EXCEPT ALL TABLE copy) cells ORDER BY 1, 2"""
        return self.execute([query])


def source_row(row, table):
    """Each value must be in one column. Only a number that its column has rounded is taken from `_rest`."""
    fields, rest = {}, json.loads(row["_rest"] or "{}", parse_float=str)
    for name in ["id", "shop", *table.columns]:
        kind = table.columns.get(name)
        [value] = [value for column, value in row.items() if column.split("_")[0] == name and value is not None] or [None]
        if value is None:
            continue
        if kind == "numeric" and name in rest and float(value) == pytest.approx(float(rest[name]), rel=1e-15):
            value = rest[name]
        elif kind == "jsonb":
            value = json.loads(value)
        elif kind == "hstore":
            value = ",".join(f"{key}=>{text}" for key, text in json.loads(value).items())
        fields[name] = int(value) if name == "id" else value
    return fields


@pytest.fixture
def pipeline(tmp_path):
    jars = Path(os.environ["ENGINE_JARS"])
    with closing(Brokers(os.environ["CAUDAL_BIN"], tmp_path)) as brokers, closing(Programs(jars, tmp_path)) as programs:
        brokers.start()
        with postgres.running(programs) as database:
            yield Pipeline(brokers, programs, database)
    print_logs(tmp_path)


def run_workload(pipeline, tables):
    """Two processes share the tables while the source changes, and each is killed once."""
    config = pipeline.programs.directory / "lake.toml"
    entries = (f'[[table]]\ntopic = "{mode}.public.{table.name}"\nmode = "{mode}"\n' for mode in MODES for table in tables)
    config.write_text('commit_interval = "500ms"\nsession_timeout = "3s"\n' + "".join(entries))
    lake = pipeline.lake("debezium", tables[0].name)
    writers = [lake.start("--config", config) for _ in range(2)]
    for turn in range(10):
        pipeline.execute(statement for table in tables for statement in table.round())
        pipeline.wait_for_debezium()
        if turn in (3, 6):
            writers.pop(0).stop(signal.SIGKILL)
            writers.append(lake.start("--config", config))
    return writers


@pytest.mark.parametrize("seed", SEEDS)
def test_each_table_equals_its_source_or_stops_with_the_reason(pipeline, seed):
    rng = random.Random(seed)
    tables = [Table(rng, f"t{number}", is_full=number == 0) for number in range(3)]
    pipeline.execute(["CREATE EXTENSION hstore", "CREATE TABLE marks (id int PRIMARY KEY)"])
    pipeline.execute(statement for table in tables for statement in table.create())
    pipeline.execute(f"CREATE TABLE {name} (id int PRIMARY KEY, n int); INSERT INTO {name} VALUES (1, 1)" for name in STOPS)
    worker = pipeline.start_debezium()
    # The first mark can be part of the snapshot, and the second follows it.
    pipeline.wait_for_debezium()
    pipeline.wait_for_debezium()
    writers = run_workload(pipeline, tables)
    pipeline.execute(f"{statement}; UPDATE {name} SET n = 2" for name, (statement, _) in STOPS.items())
    pipeline.wait_for_debezium()
    for program in [worker, *writers]:
        program.stop()

    wrong = []
    for to, mode, table in ((to, mode, table) for to in ("live", "backfill") for mode in MODES for table in tables):
        lake = pipeline.lake(mode, table.name, to)
        lake.load("--mode", mode)
        if cells := pipeline.differences(lake, table):
            wrong.append(f"{to} {lake.topic}: {len(cells)} cells differ: {cells[:6]} in {table.columns}")
    assert not wrong, "\n".join(wrong)
    for name, (_, reason) in STOPS.items():
        # Flattening drops truncate events.
        for mode in ["debezium"] if name == "truncated" else MODES:
            assert reason in pipeline.lake(mode, name).load("--mode", mode, code=1)
