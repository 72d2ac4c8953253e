"""The Iceberg tables as DuckDB sees them."""

from collections import Counter
from contextlib import closing
from pathlib import Path

from duckdb import DuckDBPyConnection, Error

from examples.pipeline.expected import Row
from lake.tests import duck
from tests.engines.checks import wait_until


def scan(tables: Path, name: str) -> str:
    return f"iceberg_scan({duck.literal(tables / 'caudal' / name)})"


def wait_for_rows(tables: Path, name: str, columns: str, rows: list[Row]) -> None:
    """Waits until selecting `columns` returns exactly `rows`, in any order."""
    with closing(duck.connect()) as connection:

        def select() -> Counter[Row] | str:
            try:
                return Counter(connection.execute(f"SELECT {columns} FROM {scan(tables, name)}").fetchall())
            except Error as error:
                # The table or a column does not exist yet.
                return str(error)

        wait_until(f"{name} equals the direct computation: {len(rows):,} rows", select, Counter(rows))


def create(database: Path, tables: Path) -> DuckDBPyConnection:
    """Creates a database that has a view of each table, and no data of its own."""
    connection = duck.connect(database)
    for name in (path.name for path in (tables / "caudal").iterdir()):
        connection.execute(f"CREATE VIEW {name} AS FROM {scan(tables, name)}")
    return connection


def answers(connection: DuckDBPyConnection) -> dict[str, list[Row]]:
    """The result of each query in questions.sql, by its name."""
    queries = Path(__file__).with_name("questions.sql").read_text().split("\n-- name: ")[1:]
    return {name: connection.execute(sql).fetchall() for name, sql in (query.split("\n", 1) for query in queries)}
