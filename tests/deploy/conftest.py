"""The fixtures of the deployment checks."""

import pytest

from tests.deploy.containers import Engine
from tests.faults import network

# Each start of a container takes a new address, as in Kubernetes.
ADDRESSES = 14


@pytest.fixture
def engine(tmp_path):
    with network.Network(ADDRESSES) as hosts:
        engine = Engine(tmp_path, hosts)
        yield engine
        engine.close()
