"""Lists and changes the objects of a local MinIO or Azurite, independently of the broker."""

import base64
import hashlib
import hmac
import http.client
import re
import time
from contextlib import closing
from email.utils import formatdate
from urllib.parse import quote, urlencode

from tests.testbed import PATIENCE, Broken
from tests.testbed.buckets import BUCKET, SECRET, USER, Bucket

# The name of an object with records: partition, the two parts of its number, and the random suffix.
RECORDS = re.compile(r"topics/[^/]+/(\d+)/\w+/(\w+)/(\w{3})-(\w{16})$")


def s3_headers(port: int, method: str, path: str, query: str) -> dict[str, str]:
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    headers = {"host": f"127.0.0.1:{port}", "x-amz-content-sha256": "UNSIGNED-PAYLOAD", "x-amz-date": now}
    scope, signed = f"{now[:8]}/us-east-1/s3/aws4_request", ";".join(headers)
    canonical = "\n".join([method, path, query, *(f"{name}:{value}" for name, value in headers.items()), "", signed, "UNSIGNED-PAYLOAD"])
    key = f"AWS4{SECRET}".encode()
    for part in (*scope.split("/"), f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(canonical.encode()).hexdigest()}"):
        key = hmac.digest(key, part.encode(), "sha256")
    return headers | {"Authorization": f"AWS4-HMAC-SHA256 Credential={USER}/{scope}, SignedHeaders={signed}, Signature={key.hex()}"}


def azure_headers(method: str, path: str, query: list[tuple[str, str]], length: int) -> dict[str, str]:
    headers = {"x-ms-blob-type": "BlockBlob"} if method == "PUT" else {}
    headers |= {"x-ms-date": formatdate(usegmt=True), "x-ms-version": "2023-11-03"}
    lines = [method, "", "", str(length or ""), *[""] * 8, *map(":".join, headers.items()), f"/{USER}{path}", *map(":".join, query)]
    signature = base64.b64encode(hmac.digest(base64.b64decode(SECRET), "\n".join(lines).encode(), "sha256")).decode()
    return headers | {"Authorization": f"SharedKey {USER}:{signature}"}


def request(bucket: Bucket, method: str, name: str, body: bytes = b"", **parameters: str) -> bytes:
    query = sorted((key, value) for key, value in parameters.items() if value)
    path, encoded = f"/{BUCKET}/{name}".rstrip("/"), urlencode(query, quote_via=quote)
    if bucket.url.startswith("s3"):
        headers = s3_headers(bucket.port, method, path, encoded)
    else:
        path = f"/{USER}{path}"
        headers = azure_headers(method, path, query, len(body))
    with closing(http.client.HTTPConnection("127.0.0.1", bucket.port, timeout=PATIENCE)) as connection:
        connection.request(method, f"{path}?{encoded}".rstrip("?"), body or None, headers)
        response = connection.getresponse()
        if response.status >= 300:
            raise Broken(f"{method} {path}: {response.status} {response.read()!r}")
        return response.read()


def record_objects(bucket: Bucket, topic_id: str) -> list[str]:
    """Sorted by name."""
    names: list[str] = []
    marker, azure = "", {} if bucket.url.startswith("s3") else {"restype": "container", "comp": "list"}
    while True:
        page = request(bucket, "GET", "", b"", prefix=f"topics/{topic_id}/", marker=marker, **azure).decode()
        names += re.findall("<(?:Key|Name)>([^<]+)", page)
        if not (following := re.search("<NextMarker>([^<]+)", page)):
            return sorted(filter(RECORDS.match, names))
        marker = following[1]
