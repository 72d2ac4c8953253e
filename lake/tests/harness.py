"""A topic, the caudal-lake processes that load it, and its table as DuckDB and PyIceberg read it."""

import json
import os
import subprocess
import urllib.request
from contextlib import closing

from duckdb import Error
from pyiceberg.table import StaticTable

from lake.tests import duck, s3
from tests.testbed import PATIENCE
from tests.engines.checks import wait_until


def as_bytes(value):
    if value is None:
        return b""
    return value if isinstance(value, bytes) else json.dumps(value).encode()


def in_order(table):
    return table.sort_by([("_src_partition", "ascending"), ("_src_offset", "ascending")]).to_pylist()


def metric(address, name):
    """The sum of a metric over all tables, or 0 while the process does not respond."""
    try:
        with urllib.request.urlopen(f"http://{address}/metrics", timeout=PATIENCE) as response:
            lines = response.read().decode().splitlines()
    except OSError:
        return 0
    return sum(float(line.split()[-1]) for line in lines if line.startswith(f"caudal_lake_{name}{{"))


class Lake:
    def __init__(self, broker, programs, topic, to, endpoint=None):
        self.broker, self.programs, self.topic, self.to, self.endpoint = broker, programs, topic, to, endpoint

    def sibling(self, suffix):
        """Another topic with the same destination."""
        return Lake(self.broker, self.programs, self.topic + suffix, self.to, self.endpoint)

    def create(self, partitions=1):
        self.broker.must("topic", "create", self.topic, "-p", str(partitions))

    def produce(self, *values, keys=None, options=()):
        """Bytes are written as they are, None as a tombstone, and other values as JSON."""
        records = zip(keys, values) if keys else zip(values)
        fields = ([as_bytes(field) for field in record] for record in records)
        data = b"".join(len(field).to_bytes(4, "big") + field for record in fields for field in record)
        form = ("%K{big32}%k" if keys else "") + "%V{big32}%v"
        self.broker.must("produce", self.topic, "--tombstone", "-f", form, *options, stdin=data)

    def command(self, subcommand, *arguments):
        topics = () if "--config" in arguments else (self.topic,)
        return [os.environ["CAUDAL_LAKE_BIN"], subcommand, *topics, "--to", self.to, "-b", self.broker.address, *arguments]

    def environment(self):
        return os.environ | (s3.environment(self.endpoint) if self.endpoint else {})

    def call(self, *arguments, code=0):
        options = {"stdin": subprocess.DEVNULL, "capture_output": True, "text": True, "timeout": PATIENCE}
        done = subprocess.run(self.command(*arguments), env=self.environment(), **options)
        assert done.returncode == code, done.stderr
        return done

    def load(self, *arguments, code=0):
        """Runs it as a batch job, and returns its messages."""
        return self.call("run", "--exit-at-end", *arguments, code=code).stderr

    def status(self):
        [table] = json.loads(self.call("status", "-o", "json").stdout)["tables"]
        return table

    def start(self, *arguments, name="lake"):
        interval = () if "--config" in arguments else ("--commit-interval", "50ms")
        return self.programs.start(name, *self.command("run", *interval, *arguments), env=self.environment())

    @property
    def location(self):
        return f"{self.to}/caudal/{self.topic}"

    @property
    def properties(self):
        return s3.pyiceberg_properties(self.endpoint) if self.endpoint else {}

    def table(self):
        return StaticTable.from_metadata(self.location, self.properties)

    def types(self):
        return {field.name: str(field.field_type) for field in self.table().schema().fields}

    def duckdb(self):
        connection = duck.connect()
        if self.endpoint:
            connection.execute(s3.duckdb_secret(self.endpoint))
        return closing(connection)

    def query(self, sql):
        """The result of a query in DuckDB, in which the table is called `t`."""
        with self.duckdb() as connection:
            return connection.execute(f"WITH t AS (FROM iceberg_scan({duck.literal(self.location)})) {sql}").to_arrow_table()

    def rows(self, *columns):
        """These columns in the order of the topic. DuckDB and PyIceberg must agree on all columns."""
        rows = in_order(self.query("FROM t"))
        for row, other in zip(rows, in_order(self.table().scan().to_arrow()), strict=True):
            # PyIceberg 0.12 turns a null list of structs into an empty one.
            other |= {name: None for name, value in other.items() if value == [] and row[name] is None}
            assert row == other, f"DuckDB reads {row}, and PyIceberg {other}"
        return [tuple(row[column] for column in columns) for row in rows]

    def wait_for(self, sql, *expected):
        """Waits until a query returns these rows."""

        def result():
            try:
                return [tuple(row.values()) for row in self.query(sql).to_pylist()]
            except Error as error:
                # The table or a column does not exist yet.
                return str(error)

        wait_until(f"{sql} returns {expected}", result, list(expected))
