"""Tables in Nessie, which assigns its own field ids and shows only the current snapshot. caudal-lake has no credentials for S3."""

import os

import pytest
from pyiceberg.catalog.rest import RestCatalog

from lake.tests import duck, s3, test_faults, test_partitions
from lake.tests.harness import Lake
from lake.tests.nessie.server import nessie


class NessieLake(Lake):
    def __init__(self, lake, address):
        super().__init__(lake.broker, lake.programs, lake.topic, "", lake.endpoint)
        self.address, self.url = address, f"http://{address}/iceberg"

    def sibling(self, suffix):
        return NessieLake(super().sibling(suffix), self.address)

    def command(self, *arguments):
        return [word for word in super().command(*arguments) if word not in ("--to", "")] + ["--rest-catalog", self.url, "--vended-credentials"]

    def environment(self):
        return os.environ | {"AWS_METADATA_ENDPOINT": f"http://{self.endpoint}"}

    def table(self):
        return RestCatalog("lake", uri=self.url, **s3.pyiceberg_properties(self.endpoint)).load_table(("caudal", self.topic))

    def query(self, sql):
        with self.duckdb() as connection:
            connection.execute(f"ATTACH '' AS lake (TYPE iceberg, ENDPOINT {duck.literal(self.url)}, AUTHORIZATION_TYPE 'none')")
            return connection.execute(f'WITH t AS (FROM lake.caudal."{self.topic}") {sql}').to_arrow_table()


@pytest.fixture(scope="session")
def server(endpoint, tmp_path_factory):
    with nessie(tmp_path_factory.mktemp("nessie"), endpoint) as address:
        yield address


@pytest.fixture
def rest(lake, server):
    return NessieLake(lake, server)


def test_columns_change_and_errors_are_kept_under_the_ids_of_the_catalog(rest):
    upsert = ("--mode", "upsert")
    rest.create()
    rest.produce({"n": 1, "l": [{"a": 1}]}, {"n": 2}, b"{", keys=[1, 2, 3], options=("-H", "h=v"))
    rest.load(*upsert)
    assert rest.table().schema().find_field("_rest").field_id != 6
    rest.produce({"N": 2.5, "l": [{"b": True}]}, {"n": ""}, keys=[2, 4])
    rest.load(*upsert)
    rest.load(*upsert, "--column", "n=decimal(4,1)")
    spelling = '{"_src_names":{"n":"N"}}'
    expected = [(1, [{"a": 1, "b": None}], None), (2.5, [{"a": None, "b": True}], spelling), (None, None, '{"n":""}')]
    assert rest.rows("n", "l", "_rest") == expected
    rest.call("retry-errors", *upsert, code=4)
    [(headers, reason)] = rest.sibling("_errors").rows("headers", "reason")
    assert headers == [{"key": b"h", "value": b"v"}] and "not JSON" in reason
    assert (rest.status()["rows"], rest.status()["only_in_rest"]) == (3, {"n": 1})


def test_a_table_without_partitions(rest):
    rest.create()
    rest.produce({"n": 1})
    rest.load("--partition-by", "none")
    assert (rest.rows("n"), rest.table().spec().is_unpartitioned()) == ([(1,)], True)


@pytest.mark.parametrize("mode", ["append", "upsert"])
def test_partitions_by_event_time(rest, mode):
    test_partitions.test_filters_on_the_event_time_find_every_row(rest, mode)


def test_kills_lose_and_duplicate_no_row(rest, tmp_path):
    test_faults.test_no_row_is_lost_or_duplicated(rest, tmp_path)
