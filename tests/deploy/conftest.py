"""The fixtures of the deployment checks."""

import network
import pytest
from containers import Engine

# Each start of a container takes a new address, as in Kubernetes.
ADDRESSES = 14


@pytest.fixture
def engine(tmp_path):
    with network.Network(ADDRESSES) as hosts:
        engine = Engine(tmp_path, hosts)
        yield engine
        engine.close()
