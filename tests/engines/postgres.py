"""A PostgreSQL server with logical decoding, in a temporary directory."""

import os
import shutil
import signal
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

from tests.testbed import Broken, free_ports
from tests.engines.checks import wait_until
from tests.engines.programs import output


class Database:
    def __init__(self, binaries):
        [self.port] = free_ports(1)
        self.server = ["-h", "127.0.0.1", "-p", str(self.port), "-U", "postgres"]
        self.psql = [binaries / "psql", *self.server, "-XAtq", "-v", "ON_ERROR_STOP=1"]

    def query(self, sql):
        return [line.split("|") for line in output(*self.psql, "-c", sql).decode().splitlines()]


def find_binaries():
    # Debian keeps the server's programs outside PATH.
    initdb = shutil.which("initdb") or max(Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=None)
    if not initdb:
        raise Broken("initdb is missing: install PostgreSQL")
    return Path(initdb).resolve().parent


@contextmanager
def running(programs):
    binaries = find_binaries()
    database = Database(binaries)
    # The server does not run as root, and another user cannot enter the scenario's directory.
    user = {"user": "postgres", "group": "postgres", "extra_groups": []} if os.getuid() == 0 else {}
    with tempfile.TemporaryDirectory() as data:
        if user:
            shutil.chown(data, "postgres")
        output(binaries / "initdb", "--no-sync", "--auth=trust", "--username=postgres", "--encoding=UTF8", data, cwd="/", **user)
        settings = [f"--port={database.port}", "--listen_addresses=127.0.0.1", "--unix_socket_directories="]
        settings += ["--wal_level=logical", "--fsync=off"]
        server = programs.start("postgres", binaries / "postgres", "-D", data, *settings, cwd="/", **user)
        try:
            ready = [binaries / "pg_isready", "-q", *database.server]
            wait_until("PostgreSQL is ready", lambda: subprocess.run(ready).returncode, 0)
            yield database
        finally:
            # An immediate shutdown, which does not wait for replication clients.
            server.stop(signal.SIGQUIT)
