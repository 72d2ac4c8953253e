"""A REST catalog and an S3 bucket on the loopback interface. Like AWS, they check signatures and expiry, and quote what they reject."""

import hashlib
import json
import re
import secrets
import threading
import time
from collections import Counter
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

from botocore.auth import S3SigV4Auth, SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from pyiceberg.catalog.rest import CreateTableRequest
from pyiceberg.table import CommitTableRequest
from pyiceberg.table.metadata import new_table_metadata
from pyiceberg.table.sorting import UNSORTED_SORT_ORDER
from pyiceberg.table.update import update_table_metadata

CATALOG_REGION, BUCKET_REGION = "eu-west-1", "ap-south-1"
# Every secret and every token contains it.
SECRET = "hunter2"
# As in Amazon S3 Tables, the path needs encoding, which a signature applies a second time.
PREFIX = "arn%3Aaws%3As3tables%2Ftables"
HOUR = 3600


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle_request(self):
        self.body, self.url = self.rfile.read(int(self.headers.get("Content-Length", 0))), urlsplit(self.path)
        with self.server.lock:
            status, body = self.server.respond(self)
        headers = {"ETag": '"1"', "Last-Modified": self.date_time_string()}
        if status == 200 and (wanted := re.fullmatch(r"bytes=(\d+)-(\d+)", self.headers.get("Range", ""))):
            first, last = map(int, wanted.groups())
            status, body, headers["Content-Range"] = 206, body[first : last + 1], f"bytes {first}-{last}/{len(body)}"
        self.send_response_only(status)
        for header in (headers | {"Content-Length": len(body)}).items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else body)

    do_GET = do_HEAD = do_PUT = do_POST = handle_request


class Cloud(ThreadingHTTPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url, self.lock = f"http://127.0.0.1:{self.server_port}", threading.Lock()
        self.keys, self.tables, self.objects, self.loads = {}, {}, {}, Counter()
        # The requests that were not for the catalog, and the reasons of rejections.
        self.requests, self.rejected = [], []
        self.warehouse, self.signing_name = "s3://bucket", None
        # The settings of /v1/config, and the encryption headers of each object.
        self.defaults, self.overrides, self.encryption = {}, {}, {}
        # Returns the fields of a loaded table other than its metadata.
        self.access = lambda table, request: {}
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def issue(self, scope, lifetime=HOUR):
        """Credentials for the paths that begin with `scope`, as the properties of a table."""
        key, expiry = Credentials(secrets.token_hex(8), *(SECRET + secrets.token_hex(8) for _ in range(2))), time.time() + lifetime
        self.keys[key.access_key] = key, scope, expiry
        return {
            "s3.access-key-id": key.access_key,
            "s3.secret-access-key": key.secret_key,
            "s3.session-token": key.token,
            "s3.session-token-expires-at-ms": str(int(expiry * 1000)),
        }

    def rejection(self, request, service, region):
        """The reason why a request is not authorized, or None."""
        found = re.fullmatch(r"AWS4-HMAC-SHA256 Credential=(\w+)/.*SignedHeaders=(.*), Signature=(\w+)", request.headers.get("Authorization", ""))
        if not found or found[1] not in self.keys:
            return "InvalidAccessKeyId"
        key, scope, expiry = self.keys[found[1]]
        headers = {name: request.headers[name] for name in found[2].split(";")}
        signed = AWSRequest(request.command, request.url._replace(scheme="http", netloc=headers["host"]).geturl(), headers)
        signed.context["timestamp"] = headers["x-amz-date"]
        signer = (S3SigV4Auth if service == "s3" else SigV4Auth)(key, service, region)
        is_valid = (
            signer.signature(signer.string_to_sign(signed, signer.canonical_request(signed)), signed) == found[3]
            and headers["x-amz-content-sha256"] == hashlib.sha256(request.body).hexdigest()
            and headers.get("x-amz-security-token") == key.token
        )
        if not is_valid:
            return "SignatureDoesNotMatch"
        if time.time() >= expiry:
            return "ExpiredToken"
        return "AccessDenied" if request.command == "PUT" and not request.url.path.startswith(scope) else None

    def respond(self, request):
        is_catalog, token = request.url.path.startswith("/v1/"), request.headers.get("X-Amz-Security-Token")
        if is_catalog:
            reason = self.signing_name and self.rejection(request, self.signing_name, CATALOG_REGION)
            status, body = (403, {"message": f"{reason}: {token}"}) if reason else self.catalog(request)
            self.rejected += [reason] if reason else []
            return status, json.dumps(body).encode()
        self.requests.append((request.path, request.headers.get("Authorization")))
        if reason := self.rejection(request, "s3", BUCKET_REGION):
            self.rejected.append(reason)
            error = f"<Error><Code>{reason}</Code><Message>rejected</Message><Token-0>{token}</Token-0></Error>"
            return 400 if reason == "ExpiredToken" else 403, error.encode()
        if request.command == "PUT":
            self.objects[request.url.path] = request.body
            self.encryption[request.url.path] = {value for name, value in request.headers.items() if "server-side-encryption" in name}
            return 200, b""
        if request.url.query:
            return 200, b"<DeleteResult></DeleteResult>" if request.command == "POST" else b"<ListBucketResult></ListBucketResult>"
        return (200, self.objects[request.url.path]) if request.url.path in self.objects else (404, b"")

    def catalog(self, request):
        if request.url.path == "/v1/config":
            return 200, {"defaults": self.defaults, "overrides": self.overrides | {"prefix": PREFIX}}
        route = request.url.path.removeprefix(f"/v1/{PREFIX}/namespaces/caudal")
        name = route.removeprefix("/tables/")
        if not route:
            return 200, {}
        if route == "/tables":
            new = CreateTableRequest(**{"location": None, "write-order": None} | json.loads(request.body))
            name, location = new.name, f"{self.warehouse}/{new.name}"
            self.tables[name] = new_table_metadata(new.table_schema, new.partition_spec, UNSORTED_SORT_ORDER, location, new.properties)
        elif name not in self.tables:
            return 404, {"error": {"type": "NoSuchTableException", "message": name}}
        elif request.body:
            self.tables[name] = update_table_metadata(self.tables[name], CommitTableRequest.model_validate_json(request.body).updates)
            return 200, self.loaded(name)
        self.loads[name] += 1
        return 200, self.loaded(name) | self.access(name, request)

    def loaded(self, name):
        metadata = self.tables[name].model_dump_json()
        return {"metadata-location": hashlib.sha256(metadata.encode()).hexdigest(), "metadata": json.loads(metadata)}
