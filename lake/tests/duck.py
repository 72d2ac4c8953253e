"""DuckDB with its Iceberg extension, without network access.

The extensions come from third-party packages on PyPI, so that their versions are pinned. DuckDB verifies their signatures.
"""

from importlib.resources import files
from pathlib import Path

import duckdb


def literal(text: object) -> str:
    return "'" + str(text).replace("'", "''") + "'"


def connect(database: Path | str = ":memory:") -> duckdb.DuckDBPyConnection:
    connection = duckdb.connect(database, config={"autoinstall_known_extensions": False, "autoload_known_extensions": False})
    for name in ("avro", "httpfs", "iceberg"):
        path = files(f"duckdb_extension_{name}") / f"extensions/v{duckdb.__version__}/{name}.duckdb_extension"
        connection.execute(f"LOAD {literal(path)}")
    connection.execute("SET TimeZone = 'UTC'")
    return connection
