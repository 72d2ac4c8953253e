"""Readers find the tables through the REST catalog, and through the queries of `status`."""

import pytest
from pyiceberg.catalog.rest import RestCatalog
from pyiceberg.exceptions import NoSuchTableError

from lake.tests.harness import in_order
from tests.engines.checks import wait_until
from tests.engines.rest import Api


def test_duckdb_and_pyiceberg_read_through_the_catalog(lake):
    lake, api = lake.sibling(".with.dots"), Api()
    lake.create()
    lake.produce({"n": 1}, b"not JSON")
    lake.start("--catalog", f"127.0.0.1:{api.port}")
    lake.sibling("_errors").wait_for("SELECT count(*) FROM t", (1,))
    wait_until("the catalog responds", lambda: api.poll("/v1/config") is not None)
    catalog = RestCatalog("lake", uri=api.url, **lake.properties)
    assert catalog.list_namespaces() == [("caudal",)]
    assert sorted(catalog.list_tables("caudal")) == [("caudal", lake.topic), ("caudal", f"{lake.topic}_errors")]
    with pytest.raises(NoSuchTableError):
        catalog.load_table("caudal.missing")

    lake.produce({"n": 2, "new": True})
    lake.wait_for("SELECT count(*) FROM t", (2,))
    assert [row["n"] for row in in_order(catalog.load_table(("caudal", lake.topic)).scan().to_arrow())] == [1, 2]
    with lake.duckdb() as connection:
        connection.execute(f"ATTACH '' AS lake (TYPE iceberg, ENDPOINT '{api.url}', AUTHORIZATION_TYPE 'none')")
        assert connection.execute(f'SELECT n, new FROM lake.caudal."{lake.topic}" ORDER BY n').fetchall() == [(1, None), (2, True)]


def test_status_counts_rows_and_its_query_works(lake):
    lake.create()
    lake.produce({"n": 1}, {"n": 2}, b"not JSON")
    lake.load()
    lake.produce({"n": 3})
    status = lake.status()
    assert (status["rows"], status["errors"], status["lag"]) == (2, 1, 1)
    with lake.duckdb() as connection:
        assert sorted(connection.execute(status["queries"]["duckdb"]).to_arrow_table()["n"].to_pylist()) == [1, 2]
