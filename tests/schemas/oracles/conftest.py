"""One broker for the comparisons with Python's libraries."""

import os
from collections.abc import Iterator
from contextlib import closing

import pytest

from tests.testbed import in_folder
from tests.schemas.oracles.subject import Subject


@pytest.fixture
def subject(tmp_path: os.PathLike[str], request: pytest.FixtureRequest) -> Iterator[Subject]:
    with closing(in_folder(os.environ["CAUDAL_BIN"], str(tmp_path), 1, listeners=["kafka", "registry"])) as cluster:
        cluster.start()
        yield Subject(cluster.brokers[0], request.module.FORMAT)
