"""The variables of a bucket mean the same as for `caudal backup`, and an instance role is the last source of credentials."""

import json
import os
import ssl

import pytest

from lake.tests import s3
from lake.tests.harness import Lake
from lake.tests.mock_cloud import BUCKET_REGION, Cloud
from lake.tests.mock_server import serving
from tests.engines.programs import output

# The mock overwrites objects, so a run that has reached it with valid signatures ends with this message.
REACHED = "ignores conditional writes"


class BucketLake(Lake):
    """Both the bucket and the metadata service are mocks."""

    def __init__(self, lake, cloud):
        super().__init__(lake.broker, lake.programs, lake.topic, f"s3a://{s3.BUCKET}/lake")
        self.cloud, self.key = cloud, cloud.issue("/")
        self.variables = {"AWS_ENDPOINT": cloud.url, "AWS_METADATA_ENDPOINT": cloud.url, "AWS_REGION": BUCKET_REGION, "AWS_ALLOW_HTTP": "true"}

    def environment(self):
        return os.environ | self.variables

    def use_key(self):
        self.variables |= {f"AWS_{name.upper().replace('-', '_')}": self.key[f"s3.{name}"] for name in ("access-key-id", "secret-access-key", "session-token")}


@pytest.fixture
def bucket(lake):
    with Cloud() as cloud:
        yield BucketLake(lake, cloud)
        cloud.shutdown()


def test_final_newlines_are_ignored_and_an_invalid_endpoint_is_named(bucket):
    bucket.use_key()
    bucket.variables = {name: f"{value}\n" for name, value in bucket.variables.items()}
    assert REACHED in bucket.load(code=1)
    bucket.variables["AWS_ENDPOINT"] = bucket.cloud.url.removeprefix("http://")
    assert "AWS_ENDPOINT must be a URL" in bucket.load(code=2)


def test_a_private_certificate_is_accepted_only_on_request(bucket, tmp_path):
    key, pem = tmp_path / "key", tmp_path / "pem"
    new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -addext subjectAltName=IP:127.0.0.1"
    output(*new.split(), "-keyout", key, "-out", pem)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pem, key)
    bucket.cloud.socket = context.wrap_socket(bucket.cloud.socket, server_side=True)
    bucket.use_key()
    secured = bucket.variables | {"AWS_ENDPOINT": bucket.cloud.url.replace("http", "https")}
    for name, value, expected in [
        ("AWS_ALLOW_INVALID_CERTIFICATES", "false", "TLS handshake"),
        ("AWS_ALLOW_INVALID_CERTIFICATES", "true", REACHED),
        ("AWS_CA_BUNDLE", str(pem), REACHED),
        ("AWS_PROXY_CA_CERTIFICATE", pem.read_text(), REACHED),
    ]:
        bucket.variables = secured | {name: value}
        assert expected in bucket.load(code=1), name


@pytest.mark.parametrize("has_tokens", [True, False])
def test_without_credentials_the_instance_role_is_used_unless_that_is_turned_off(bucket, has_tokens):
    names = {"AccessKeyId": "access-key-id", "SecretAccessKey": "secret-access-key", "Token": "session-token"}
    role = {field: bucket.key[f"s3.{name}"] for field, name in names.items()} | {"Expiration": "2999-01-01T00:00:00Z"}

    def respond(method, path):
        if method == "PUT":
            return (200, b"token") if has_tokens else (403, b"")
        return 200, json.dumps(role).encode() if path.endswith("/role") else b"role"

    with serving(respond) as address:
        bucket.variables |= {"AWS_METADATA_ENDPOINT": f"http://{address}", "AWS_IMDSV1_FALLBACK": str(not has_tokens)}
        assert REACHED in bucket.load(code=1)
        bucket.variables["CAUDAL_INSTANCE_CREDENTIALS"] = "false"
        assert "no credentials" in bucket.load(code=2)


def test_a_throttled_bucket_is_awaited(bucket):
    respond, statuses = bucket.cloud.respond, [429] * 7
    bucket.cloud.respond = lambda request: (statuses.pop(), b"") if statuses else respond(request)
    bucket.use_key()
    assert REACHED in bucket.load(code=1)
