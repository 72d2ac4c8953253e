"""Object stores on loopback. Each has one bucket, and sets the environment variables with which `caudal` reaches it."""

import base64
import hashlib
import hmac
import http.client
import os
import subprocess
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from email.utils import formatdate
from pathlib import Path

from tests.testbed import PATIENCE, Broken, free_ports, lifeline, offline, wait_until

BUCKET, USER, SECRET = "backups", "dummyuser", "DummySecretDummy"


@dataclass(frozen=True)
class Bucket:
    url: str
    port: int
    endpoint_variable: str
    secret_variable: str


def _status(port: int, method: str, path: str, headers: dict[str, str], body: bytes | None = None) -> int | None:
    try:
        with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE)) as connection:
            connection.request(method, path, body, headers)
            return connection.getresponse().status
    except OSError:
        return None


@contextmanager
def _serve(command: list[str], settings: dict[str, str], port: int, probe: str) -> Iterator[None]:
    offline.isolate()
    for name in [name for name in os.environ if name.startswith(("AZURE_", "MINIO_"))]:
        del os.environ[name]
    with subprocess.Popen(command, env=os.environ | settings, stdout=subprocess.DEVNULL, preexec_fn=lifeline.tie) as server:

        def is_ready() -> bool:
            if server.poll() is not None:
                raise Broken(f"{command[0]} exited with {server.returncode}")
            return _status(port, "GET", probe, {}) not in (None, 503)

        try:
            wait_until(f"{command[0]} is ready", is_ready)
            yield
        finally:
            server.kill()


@contextmanager
def minio(directory: Path, program: str = "minio") -> Iterator[Bucket]:
    [port] = free_ports(1)
    (directory / "data" / BUCKET).mkdir(parents=True)
    command = [program, "server", "--quiet", "--address", f"127.0.0.1:{port}", "--certs-dir", f"{directory}/certs", f"{directory}/data"]
    settings = {f"MINIO_{name}": "off" for name in ("UPDATE", "CALLHOME_ENABLE", "BROWSER")}
    with _serve(command, settings | {"MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": SECRET}, port, "/minio/health/cluster"):
        endpoint = f"http://127.0.0.1:{port}"
        os.environ.update(AWS_ENDPOINT_URL=endpoint, AWS_METADATA_ENDPOINT=endpoint, AWS_ALLOW_HTTP="true")
        os.environ.update(AWS_ACCESS_KEY_ID=USER, AWS_SECRET_ACCESS_KEY=SECRET)
        yield Bucket(f"s3://{BUCKET}", port, "AWS_ENDPOINT_URL", "AWS_SECRET_ACCESS_KEY")


def create_locked_bucket(server: Bucket, name: str) -> None:
    """Adds a bucket to MinIO in which Object Lock protects every version for a day."""
    rule = b"<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule>"
    configuration = b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>%s</ObjectLockConfiguration>" % rule
    for query, body in (("", b""), ("object-lock=", configuration)):
        now, digest = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), hashlib.sha256(body).hexdigest()
        headers = {"host": f"127.0.0.1:{server.port}", "x-amz-bucket-object-lock-enabled": "true", "x-amz-content-sha256": digest, "x-amz-date": now}
        scope, names, key = f"{now[:8]}/us-east-1/s3/aws4_request", ";".join(headers), f"AWS4{SECRET}".encode()
        request = "\n".join(["PUT", f"/{name}", query, *(f"{header}:{value}" for header, value in headers.items()), "", names, digest])
        for part in (*scope.split("/"), f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"):
            key = hmac.digest(key, part.encode(), "sha256")
        headers["authorization"] = f"AWS4-HMAC-SHA256 Credential={USER}/{scope}, SignedHeaders={names}, Signature={key.hex()}"
        if (status := _status(server.port, "PUT", f"/{name}?{query}", headers, body)) != 200:
            raise Broken(f"MinIO did not create the locked bucket: status {status}")


@contextmanager
def azurite(directory: Path) -> Iterator[Bucket]:
    [port] = free_ports(1)
    directory.mkdir()
    command = ["azurite-blob", "--blobHost", "127.0.0.1", "--blobPort", str(port), "--location", str(directory)]
    with _serve([*command, "--disableTelemetry", "--skipApiVersionCheck"], {"AZURITE_ACCOUNTS": f"{USER}:{SECRET}"}, port, "/"):
        headers = {"x-ms-date": formatdate(usegmt=True), "x-ms-version": "2023-11-03"}
        lines = ["PUT", *[""] * 11, *(f"{name}:{value}" for name, value in headers.items()), f"/{USER}/{USER}/{BUCKET}", "restype:container"]
        signature = base64.b64encode(hmac.digest(base64.b64decode(SECRET), "\n".join(lines).encode(), "sha256")).decode()
        status = _status(port, "PUT", f"/{USER}/{BUCKET}?restype=container", headers | {"Authorization": f"SharedKey {USER}:{signature}"})
        if status != 201:
            raise Broken(f"Azurite did not create the container: status {status}")
        endpoint = f"http://127.0.0.1:{port}/{USER}"
        os.environ.update(AZURE_STORAGE_ENDPOINT=endpoint, AZURE_MSI_ENDPOINT=endpoint, AZURE_ALLOW_HTTP="true")
        os.environ.update(AZURE_STORAGE_ACCOUNT_NAME=USER, AZURE_STORAGE_ACCOUNT_KEY=SECRET)
        yield Bucket(f"az://{BUCKET}", port, "AZURE_STORAGE_ENDPOINT", "AZURE_STORAGE_ACCOUNT_KEY")
