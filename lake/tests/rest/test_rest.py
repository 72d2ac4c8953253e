"""Tables in Apache Iceberg's REST catalog server. PyIceberg and DuckDB find them only through the catalog."""

import json
from contextlib import closing

import pytest
from pyiceberg.catalog.rest import RestCatalog

from lake.tests import duck, test_faults, test_partitions
from lake.tests.harness import Lake
from lake.tests.rest import servers
from tests.engines.checks import say


class CatalogLake(Lake):
    """Without `to`, the catalog chooses the locations."""

    def __init__(self, lake, gateway, to=None, namespace="events"):
        super().__init__(lake.broker, lake.programs, lake.topic, to)
        self.gateway, self.namespace, self.name = gateway, namespace, f"{namespace}.{lake.topic}"
        self.catalog = RestCatalog("lake", uri=f"http://{gateway.catalog}")
        self.secret, self.trust = servers.SECRET, ["--catalog-ca", gateway.ca]

    def sibling(self, suffix):
        return CatalogLake(super().sibling(suffix), self.gateway, self.to, self.namespace)

    def command(self, *arguments):
        words = [word for word in super().command(*arguments) if self.to or word not in ("--to", None)]
        return [*words, "--rest-catalog", self.gateway.url, "--namespace", self.namespace, *self.trust]

    def environment(self):
        return super().environment() | {"CAUDAL_LAKE_CATALOG_CREDENTIAL": f"{servers.CLIENT}:{self.secret}"}

    def table(self):
        return self.catalog.load_table(self.name)

    def duckdb(self):
        connection = duck.connect()
        connection.execute(f"ATTACH '' AS lake (TYPE iceberg, ENDPOINT 'http://{self.gateway.catalog}', AUTHORIZATION_TYPE 'none')")
        return closing(connection)

    def query(self, sql):
        with self.duckdb() as connection:
            return connection.execute(f'WITH t AS (FROM lake."{self.namespace}"."{self.topic}") {sql}').to_arrow_table()


@pytest.fixture(scope="session")
def server(tmp_path_factory):
    with servers.apache(tmp_path_factory.mktemp("catalog")) as address:
        yield address


@pytest.fixture
def gateway(server, tmp_path):
    with servers.Gateway(server, tmp_path) as gateway:
        yield gateway
        gateway.shutdown()


@pytest.fixture
def rest(lake, gateway):
    return CatalogLake(lake, gateway)


def test_kills_and_lost_responses_lose_and_duplicate_no_row(rest, gateway, tmp_path):
    gateway.fault_rate = 0.2
    test_faults.test_no_row_is_lost_or_duplicated(rest, tmp_path)
    say(f"{gateway.faults}, {len(gateway.tokens)} tokens")
    assert set(gateway.faults) == set(servers.FAULTS)


@pytest.mark.parametrize("mode", ["append", "upsert"])
def test_partitions_by_event_time(rest, mode):
    test_partitions.test_filters_on_the_event_time_find_every_row(rest, mode)


def test_the_queries_of_status_work_in_a_nested_namespace(lake, gateway):
    rest = CatalogLake(lake, gateway, lake.to, "shop.raw")
    rest.create()
    rest.produce({"n": 1}, b"{")
    rest.load()
    [status] = json.loads(rest.call("status", "--config", "/dev/null", "--json").stdout)["tables"]
    assert (status["rows"], status["errors"], status["lag"], status["catalog"]) == (1, 1, 0, gateway.url)
    assert status["location"].startswith(f"{lake.to}/shop.raw/")
    assert eval(status["queries"]["pyiceberg"], {"load_catalog": lambda _: rest.catalog})["n"].to_pylist() == [1]
    with rest.duckdb() as connection:
        assert connection.execute(status["queries"]["duckdb"]).to_arrow_table()["n"].to_pylist() == [1]


def test_wrong_credentials_and_an_unknown_ca_are_named_and_no_secret_is_printed(rest):
    rest.create()
    rest.produce({"n": 1})
    printed = rest.load("-v") + str(rest.status()) + rest.call("run", "--help").stdout + str(rest.table().metadata)
    rest.secret += "-wrong"
    printed += rest.load("-v", code=1)
    assert "cannot get an OAuth2 token" in printed
    assert servers.SECRET not in printed and servers.TOKEN_PREFIX not in printed
    rest.trust = []
    assert "pass --catalog-ca" in rest.load(code=1)


def test_maintenance_and_the_commits_of_another_engine(rest, tmp_path):
    config = tmp_path / "eager.toml"
    config.write_text(f"snapshot_age_min = '1ms'\nsnapshot_age_max = '1ms'\norphan_age = '1ms'\n[[table]]\ntopic = '{rest.topic}'")
    rest.create()
    for n in range(-1, 9):
        rest.produce({"n": n})
        rest.load("--config", config, "--no-maintenance")
    rest.table().delete("n < 0")
    assert (rest.status()["data_files"], len(rest.table().snapshots()) > 9) == (9, True)
    table = rest.table()
    orphan = table.io.new_output(f"{table.location()}/data/orphan-of-{table.metadata.table_uuid.hex}.parquet")
    orphan.create().close()
    rest.produce({"n": 9})
    rest.load("--config", config)
    assert (rest.status()["data_files"], len(rest.table().snapshots()) <= 2, orphan.exists()) == (1, True, False)
    assert rest.rows("n") == [(n,) for n in range(10)]


def test_a_table_moves_into_the_catalog_and_is_loaded_again_after_a_drop(lake, gateway):
    rest = CatalogLake(lake, gateway, lake.to)
    lake.create()
    lake.produce({"n": 1}, b"{")
    old = lake.start()
    lake.wait_for("SELECT n FROM t", (1,))
    assert "caudal-lake register" in rest.load(code=1)
    rest.call("register")
    assert old.wait() == 1
    assert f"has moved to namespace events of the catalog {gateway.url}" in lake.load(code=1)
    lake.produce({"n": 2.5}, b"[")
    new = rest.start()
    rest.sibling("_errors").wait_for("SELECT _src_offset FROM t ORDER BY 1", (1,), (3,))
    assert (rest.rows("n"), rest.status()["location"]) == ([(1,), (2.5,)], lake.location)
    rest.catalog.drop_table(rest.name)
    assert new.wait() == 1
    rest.load()
    assert rest.rows("n") == [(1,), (2.5,)]
