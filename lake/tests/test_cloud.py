"""SigV4, the settings of a loaded table, and vended credentials. botocore verifies the signatures."""

import base64
import hashlib
import os

import pytest
from pyarrow import BufferReader, parquet

from lake.tests.harness import Lake
from lake.tests.mock_cloud import BUCKET_REGION, CATALOG_REGION, HOUR, SECRET, Cloud

VENDED = "--vended-credentials"
CUSTOM_KEY, CUSTOM_MD5 = (base64.b64encode(data).decode() for data in (bytes(32), hashlib.md5(bytes(32)).digest()))


class CloudLake(Lake):
    """All endpoints lead to the mock, including those of instance metadata."""

    def __init__(self, lake, cloud):
        super().__init__(lake.broker, lake.programs, lake.topic, "")
        self.cloud, self.variables = cloud, {"AWS_ENDPOINT": cloud.url, "AWS_REGION": BUCKET_REGION}
        self.create()
        self.produce({"n": 1}, b"{")

    def command(self, *arguments):
        return [word for word in super().command(*arguments) if word not in ("--to", "")] + ["-v", "--rest-catalog", self.cloud.url]

    def environment(self):
        urls = "AWS_METADATA_ENDPOINT AWS_PROXY_URL GOOGLE_BASE_URL AZURE_STORAGE_ENDPOINT AZURE_MSI_ENDPOINT".split()
        hosts = dict.fromkeys(["GCE_METADATA_HOST", "GCE_METADATA_IP"], self.cloud.url.removeprefix("http://"))
        plain = {f"{vendor}_ALLOW_HTTP": "true" for vendor in ("AWS", "GOOGLE", "AZURE")}
        return os.environ | dict.fromkeys(urls, self.cloud.url) | hosts | plain | self.variables

    def use(self, key):
        names = {"AWS_ACCESS_KEY_ID": "access-key-id", "AWS_SECRET_ACCESS_KEY": "secret-access-key", "AWS_SESSION_TOKEN": "session-token"}
        self.variables |= {variable: key[f"s3.{name}"] for variable, name in names.items()}

    def load(self, *arguments, code=0):
        log = super().load(*arguments, code=code)
        assert SECRET not in log
        return log

    def assert_loaded(self):
        assert self.cloud.rejected == []
        for table, offset in [(self.topic, 0), (f"{self.topic}_errors", 1)]:
            [data] = [content for path, content in self.cloud.objects.items() if path.startswith(f"/bucket/{table}/data/")]
            assert parquet.read_table(BufferReader(data))["_src_offset"].to_pylist() == [offset]
            assert self.cloud.tables[table].current_snapshot().summary["total-records"] == "1"


@pytest.fixture
def cloud():
    with Cloud() as cloud:
        yield cloud
        cloud.shutdown()


@pytest.fixture
def rest(lake, cloud):
    return CloudLake(lake, cloud)


def settings(cloud):
    return {"s3.endpoint": cloud.url, "client.region": BUCKET_REGION}


def test_requests_to_the_catalog_are_signed(rest, cloud):
    cloud.signing_name, key = "s3tables", cloud.issue("/")
    options = ["--sigv4", "s3tables", "--sigv4-region", CATALOG_REGION, "--warehouse", "arn:aws:s3tables/a", "--catalog-header", "X-Team: a  b"]
    rest.use(key)
    rest.load(*options)
    rest.assert_loaded()
    for wrong, reason in [(key | {"s3.secret-access-key": SECRET}, "SignatureDoesNotMatch"), (cloud.issue("/", -HOUR), "ExpiredToken")]:
        rest.use(wrong)
        assert reason in rest.load(*options, code=1)


def test_vended_credentials_take_precedence_and_are_renewed_when_they_have_expired(rest, cloud):
    def access(table, request):
        assert (request.headers["X-Iceberg-Access-Delegation"], request.headers["X-Key"]) == ("vended-credentials", SECRET)
        # Every other response stands for one that was received long ago.
        own = cloud.issue(f"/bucket/{table}/", -HOUR if cloud.loads[table] % 2 else HOUR)
        credentials = [{"prefix": "s3://bucket", "config": cloud.issue("/other")}, {"prefix": f"s3://bucket/{table}", "config": own}]
        return {"config": settings(cloud) | cloud.issue("/other"), "storage-credentials": credentials}

    cloud.access = access
    rest.use(cloud.issue("/other"))
    rest.variables |= {"AWS_ENDPOINT": f"{cloud.url}/other", "AWS_REGION": "other", "CAUDAL_LAKE_CATALOG_HEADERS": f"X-Key: {SECRET}\n"}
    rest.load(VENDED)
    rest.assert_loaded()


def test_the_settings_of_a_table_apply_if_the_environment_has_none(rest, cloud):
    cloud.access = lambda *_: {"config": settings(cloud) | cloud.issue("/")}
    rest.variables = {}
    rest.load()
    rest.assert_loaded()


def test_without_the_option_the_environment_takes_precedence(rest, cloud):
    def access(_, request):
        assert "X-Iceberg-Access-Delegation" not in request.headers
        return {"config": {"s3.endpoint": f"{cloud.url}/other", "client.region": "other"} | cloud.issue("/other")}

    cloud.access = access
    rest.use(cloud.issue("/"))
    rest.load()
    rest.assert_loaded()


def test_missing_and_rejected_credentials_are_reported(rest, cloud):
    rest.use(cloud.issue("/"))
    assert "the catalog has sent no credentials" in rest.load(VENDED, code=1)
    assert cloud.requests == []
    cloud.access = lambda *_: {"config": cloud.issue("/", -HOUR)}
    assert "ExpiredToken" in rest.load(VENDED, code=1)


@pytest.mark.parametrize(
    ("warehouse", "config", "expected"),
    [
        ("gs://bucket", {"gcs.oauth2.token": SECRET}, f"Bearer {SECRET}"),
        ("abfss://bucket@account.dfs.core.windows.net", {"adls.sas-token.account.dfs.core.windows.net": f"sig={SECRET}"}, f"?sig={SECRET}"),
    ],
    ids=["google", "azure"],
)
def test_the_vended_tokens_of_other_stores_are_sent(rest, cloud, warehouse, config, expected):
    cloud.warehouse, cloud.access = warehouse, lambda *_: {"config": config}
    rest.load(VENDED, code=1)
    assert cloud.requests and all(expected in str(request) for request in cloud.requests)


def test_the_settings_of_the_whole_catalog_apply_unless_the_table_has_its_own(rest, cloud):
    cloud.defaults = {"s3.endpoint": f"{cloud.url}/other", "client.region": "other", "s3.sse.type": "kms"}
    cloud.overrides = {"s3.endpoint": cloud.url, "s3.region": BUCKET_REGION}
    cloud.access = lambda *_: {"config": cloud.issue("/") | {"s3.sse.type": "s3"}}
    rest.variables = {"AWS_ENDPOINT": f"{cloud.url}/other"}
    rest.load(VENDED)
    rest.assert_loaded()
    assert all(headers == {"AES256"} for headers in cloud.encryption.values())


@pytest.mark.parametrize(
    ("kind", "key", "expected"),
    [("kms", "alias/a", {"aws:kms", "alias/a"}), ("DSSE-KMS", "", {"aws:kms:dsse"}), ("custom", CUSTOM_KEY, {"AES256", CUSTOM_KEY, CUSTOM_MD5}), ("none", "", set())],
)
def test_every_file_is_encrypted_as_the_catalog_requires(rest, cloud, kind, key, expected):
    cloud.defaults = {"s3.sse.type": kind, "s3.sse.key": key}
    rest.use(cloud.issue("/"))
    assert CUSTOM_KEY not in rest.load()
    rest.assert_loaded()
    assert all(headers == expected for headers in cloud.encryption.values())


def test_encryption_that_cannot_be_applied_stops_the_run(rest, cloud):
    rest.use(cloud.issue("/"))
    for config in ({"s3.sse.type": "two words"}, {"s3.sse.type": "custom"}, {"s3.sse.key": SECRET}):
        cloud.defaults = config
        assert "cannot apply the setting s3.sse." in rest.load(code=1)
    assert cloud.requests == []


def test_a_data_path_in_another_bucket_has_its_own_credentials_and_the_encryption_of_the_table(rest, cloud):
    credentials = [{"prefix": f"s3://{bucket}", "config": cloud.issue(f"/{bucket}/")} for bucket in ("bucket", "second")]
    cloud.access = lambda *_: {"config": settings(cloud), "storage-credentials": credentials}
    rest.load(VENDED)
    cloud.tables[rest.topic].properties.update({"write.data.path": "s3://second/data", "s3.sse.type": "s3"})
    rest.produce({"n": 2})
    rest.load(VENDED)
    [path] = [path for path in cloud.objects if path.startswith("/second/data/")]
    assert parquet.read_table(BufferReader(cloud.objects[path]))["n"].to_pylist() == [2]
    assert (cloud.rejected, cloud.encryption[path]) == ([], {"AES256"})
