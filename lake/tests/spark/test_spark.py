"""Spark reads the tables, and caudal-lake continues a table that Spark has changed."""

import os
from datetime import datetime, timezone
from decimal import Decimal

import pytest
from pyspark.sql import SparkSession

from tests.engines.checks import wait_until
from tests.engines.rest import Api


@pytest.fixture(scope="module")
def session(tmp_path_factory):
    os.environ["SPARK_LOCAL_IP"] = "127.0.0.1"
    settings = {
        "spark.master": "local[1]",
        "spark.driver.extraClassPath": f"{os.environ['ICEBERG_JARS']}/*",
        "spark.ui.enabled": "false",
        "spark.sql.extensions": "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions",
        "spark.sql.shuffle.partitions": "1",
        "spark.sql.warehouse.dir": str(tmp_path_factory.mktemp("warehouse")),
    }
    with SparkSession.builder.config(map=settings).getOrCreate() as session:
        jvm = session.sparkContext._gateway.proc
        yield session
    # It would outlive this process by a moment.
    jvm.kill()
    jvm.wait()


class Catalog:
    def __init__(self, session, name, **settings):
        self.session, self.name = session, name
        session.conf.set(f"spark.sql.catalog.{name}", "org.apache.iceberg.spark.SparkCatalog")
        for key, value in {"cache-enabled": "false", **settings}.items():
            session.conf.set(f"spark.sql.catalog.{name}.{key}", value)

    def select(self, columns, table):
        query = f"SELECT {columns} FROM {self.name}.caudal.`{table}` ORDER BY _src_partition, _src_offset"
        return [tuple(row.asDict(recursive=True).values()) for row in self.session.sql(query).collect()]

    def call(self, procedure, table, arguments=""):
        return self.session.sql(f"CALL {self.name}.system.{procedure}(table => 'caudal.{table}'{arguments})").first()

    def compact(self, table):
        assert self.call("rewrite_data_files", table, ", options => map('rewrite-all', 'true')").rewritten_data_files_count > 1


@pytest.fixture
def spark(session, lake):
    return Catalog(session, lake.topic, type="hadoop", warehouse=lake.to)


def test_spark_reads_an_evolved_table_and_its_errors(lake, spark):
    lake.create()
    lake.produce({"total": 12, "lines": [{"units": 1}], "price": 1.25, "at": "2026-03-06T12:00:00Z"}, b"not JSON")
    lake.load("--column", "price=decimal(6,2)")
    lake.produce({"total": 12.5, "lines": [{"units": 2, "colour": "red"}], "unit price": 3})
    lake.load()
    noon = datetime(2026, 3, 6, 12, tzinfo=timezone.utc).timestamp()
    expected = [(12, [{"units": 1, "colour": None}], Decimal("1.25"), noon, None), (12.5, [{"units": 2, "colour": "red"}], None, None, 3)]
    columns = "total, lines, price, unix_seconds(at), `unit price`"
    assert spark.select(columns, lake.topic) == expected
    assert spark.select("value", f"{lake.topic}_errors") == [(b"not JSON",)]

    api = Api()
    lake.start("--catalog", f"127.0.0.1:{api.port}")
    wait_until("the catalog responds", lambda: api.poll("/v1/config") is not None)
    assert Catalog(spark.session, "rest", type="rest", uri=api.url).select(columns, lake.topic) == expected


def test_an_append_table_continues_after_sparks_maintenance(lake, spark):
    def append(first):
        lake.produce(*({"n": n, "_partition": n} for n in range(first, first + 10)))
        lake.load()
        assert lake.rows("n") == spark.select("n", lake.topic) == [(n,) for n in range(first + 10)]

    lake.create()
    append(0)
    append(10)
    spark.compact(lake.topic)
    append(20)
    # No snapshot with offsets is left after this.
    spark.compact(lake.topic)
    spark.call("rewrite_manifests", lake.topic)
    spark.call("expire_snapshots", lake.topic, ", older_than => TIMESTAMP '9999-01-01 00:00:00', retain_last => 1")
    assert len(lake.table().snapshots()) == 1
    append(30)
    # The rows that a rollback removes are loaded again.
    snapshot = lake.table().current_snapshot().snapshot_id
    append(40)
    spark.call("rollback_to_snapshot", lake.topic, f", snapshot_id => {snapshot}")
    assert len(lake.rows("n")) == 40
    append(50)


def test_a_running_upsert_table_continues_after_sparks_compaction(lake, spark):
    state = {}

    def upsert(keys, units):
        lake.produce(*(units and {"id": key, "units": units} for key in keys), keys=keys)
        state.update(dict.fromkeys(keys, units))
        rows = sorted((key, units) for key, units in state.items() if units)
        lake.wait_for("SELECT id, units FROM t ORDER BY id", *rows)
        assert sorted(lake.rows("id", "units")) == sorted(spark.select("id, units", lake.topic)) == rows

    lake.create(2)
    lake.start("--mode", "upsert")
    upsert(range(100), 1)
    upsert(range(0, 100, 25), 2)
    # Every row moves, and the rows of both partitions come to share a file.
    spark.compact(lake.topic)
    upsert(range(10), 3)
    upsert(range(5, 60), None)
    upsert(range(50, 100), 4)
