"""Project Nessie's server, with its warehouse in MinIO. It vends credentials that MinIO's STS issues."""

import os
import subprocess
from contextlib import contextmanager
from pathlib import Path

from lake.tests import s3
from lake.tests.rest.servers import request
from tests.testbed import free_ports, lifeline
from tests.engines.checks import wait_until
from tests.engines.registry import find_java


@contextmanager
def nessie(directory, endpoint):
    """Yields the address. run.sh gives the tests a network namespace, so the server's SDKs can reach nothing else."""
    assert os.readlink("/proc/self/ns/net") != os.environ["OUTER_NETWORK"]
    port, management = free_ports(2)
    store = {
        "endpoint": f"http://{endpoint}",
        "sts-endpoint": f"http://{endpoint}",
        "region": s3.REGION,
        "path-style-access": "true",
        "auth-type": "STATIC",
        "access-key": "urn:nessie-secret:quarkus:minio",
        "request-signing-enabled": "false",
        "client-iam.enabled": "true",
        "client-iam.assume-role": "arn:aws:iam::000000000000:role/test",
    }
    settings = {
        "quarkus.http.host": "127.0.0.1",
        "quarkus.http.port": port,
        "quarkus.management.host": "127.0.0.1",
        "quarkus.management.port": management,
        "quarkus.otel.sdk.disabled": "true",
        "nessie.version.store.type": "IN_MEMORY",
        "nessie.catalog.default-warehouse": "tables",
        "nessie.catalog.warehouses.tables.location": f"s3://{s3.BUCKET}/nessie",
        "minio.name": s3.USER,
        "minio.secret": s3.PASSWORD,
    } | {f"nessie.catalog.service.s3.default-options.{key}": value for key, value in store.items()}
    [jar] = Path(os.environ["ICEBERG_JARS"]).glob("*.jar")
    command = [find_java(), *(f"-D{key}={value}" for key, value in settings.items()), "-jar", jar]
    with subprocess.Popen(command, cwd=directory, env=os.environ | s3.environment(endpoint), preexec_fn=lifeline.tie) as server:

        def status():
            assert server.poll() is None, "Nessie exited"
            try:
                return request(f"127.0.0.1:{port}", "GET", "/iceberg/v1/config")[0]
            except OSError as error:
                return str(error)

        try:
            wait_until("Nessie responds", status, 200)
            yield f"127.0.0.1:{port}"
        finally:
            server.kill()
