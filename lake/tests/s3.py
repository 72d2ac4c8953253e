"""MinIO on the loopback interface, and the settings with which each client reaches it."""

import os
import subprocess
from contextlib import contextmanager

from pyarrow.fs import S3FileSystem

from tests.testbed import free_ports, lifeline
from tests.engines.checks import wait_until

BUCKET, USER, PASSWORD, REGION = "tables", "test-user", "test-password", "us-east-1"


def environment(endpoint):
    return {
        "AWS_ENDPOINT": f"http://{endpoint}",
        "AWS_ALLOW_HTTP": "true",
        "AWS_REGION": REGION,
        "AWS_ACCESS_KEY_ID": USER,
        "AWS_SECRET_ACCESS_KEY": PASSWORD,
    }


def pyiceberg_properties(endpoint):
    return {"s3.endpoint": f"http://{endpoint}", "s3.region": REGION, "s3.access-key-id": USER, "s3.secret-access-key": PASSWORD}


def duckdb_secret(endpoint):
    settings = f"ENDPOINT '{endpoint}', REGION '{REGION}', KEY_ID '{USER}', SECRET '{PASSWORD}', URL_STYLE 'path', USE_SSL false"
    return f"CREATE SECRET (TYPE s3, {settings})"


@contextmanager
def minio(directory):
    [port] = free_ports(1)
    endpoint = f"127.0.0.1:{port}"
    settings = {"MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": PASSWORD, "MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}
    command = ["minio", "server", "--quiet", "--address", endpoint, directory]
    with subprocess.Popen(command, env=os.environ | settings, preexec_fn=lifeline.tie) as server:
        try:
            store = S3FileSystem(
                endpoint_override=endpoint, scheme="http", region=REGION, access_key=USER, secret_key=PASSWORD, allow_bucket_creation=True
            )

            def create_bucket():
                assert server.poll() is None, "MinIO exited"
                try:
                    return store.create_dir(BUCKET)
                except OSError as error:
                    return str(error)

            wait_until("MinIO has a bucket", create_bucket, None)
            yield endpoint
        finally:
            server.kill()
