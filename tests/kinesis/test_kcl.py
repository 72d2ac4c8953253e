"""A worker of the Kinesis Client Library, with its leases in moto's DynamoDB."""

import socket
import sys

import pytest

from tests.testbed import free_ports, wait_until
from tests.kinesis.scenario import Application, create, survive_faults
from tests.kinesis.sdks import Account, Boto3, java


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@pytest.mark.parametrize("mode", ["polling", "fan-out"])
def test_a_worker_follows_kills_and_more_shards(mode, start, spawn):
    [port] = free_ports(1)
    spawn([sys.executable, "-m", "moto.server", "--host", "127.0.0.1", "--port", str(port)], {})
    brokers = start(3)
    account = Account.anonymous(brokers)
    call = Boto3(account)
    arn = create(call)
    wait_until("moto listens", lambda: listens(port))
    worker = spawn(java("kcl", "KclWorker", account.endpoint, f"http://127.0.0.1:{port}", mode), account.environment)
    survive_faults(brokers, call, Application(worker))
    assert len(call("ListStreamConsumers", StreamARN=arn)["Consumers"]) == (mode == "fan-out")
