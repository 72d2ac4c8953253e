"""One broker for all tests, and a topic and a destination for each."""

import itertools
import os
from contextlib import closing

import pytest

from lake.tests import s3
from lake.tests.harness import Lake
from tests.testbed import Broker
from tests.engines.programs import Programs, print_logs

NUMBERS = itertools.count()


def pytest_addoption(parser):
    parser.addoption("--minio", action="store_true", help="write the tables to MinIO instead of a directory")


@pytest.fixture(scope="session", autouse=True)
def environment(tmp_path_factory):
    """Hides the user's catalogs, home directory and proxies. `testbed` has removed profiles and credentials."""
    for name in list(os.environ):
        if name.startswith("PYICEBERG_") or name.lower().endswith("_proxy"):
            del os.environ[name]
    os.environ["HOME"] = os.environ["XDG_CONFIG_HOME"] = str(tmp_path_factory.mktemp("home"))
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"


@pytest.fixture(scope="session")
def broker(tmp_path_factory):
    directory = tmp_path_factory.mktemp("broker")
    with closing(Broker(os.environ["CAUDAL_BIN"], directory / "data", directory / "broker.log")) as broker:
        broker.start()
        yield broker


@pytest.fixture(scope="session")
def endpoint(request, tmp_path_factory):
    """The address of the S3 server, if there is one."""
    if not request.config.getoption("minio"):
        yield None
        return
    with s3.minio(tmp_path_factory.mktemp("minio")) as address:
        yield address


@pytest.fixture
def lake(broker, endpoint, tmp_path):
    name = f"topic{next(NUMBERS)}"
    with closing(Programs(None, tmp_path)) as programs:
        yield Lake(broker, programs, name, f"s3://{s3.BUCKET}/{name}" if endpoint else str(tmp_path / "lake"), endpoint)
    print_logs(tmp_path)
