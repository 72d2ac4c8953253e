"""SIGTERM and SIGHUP are like Ctrl-C: the buffered rows are committed."""

import signal

import pytest

from lake.tests.harness import metric
from tests.testbed import free_ports
from tests.engines.checks import wait_until


def start(lake, *wrapper):
    """Returns a process that has read one record and committed none, and the address of its metrics."""
    lake.create()
    lake.produce({"n": 1})
    [port] = free_ports(1)
    address = f"127.0.0.1:{port}"
    command = lake.command("run", "--commit-interval", "1h", "--metrics", address)
    program = lake.programs.start("lake", *wrapper, *command, env=lake.environment())
    wait_until("the record is read", lambda: metric(address, "records_read_total"), 1)
    return program, address


@pytest.mark.parametrize("name", ["SIGINT", "SIGTERM", "SIGHUP"])
def test_a_signal_commits_the_buffered_rows(lake, tmp_path, name):
    program, _ = start(lake, "env", "--default-signal")
    program.process.send_signal(signal.Signals[name])
    assert program.wait() == 0
    assert "records committed: 1" in (tmp_path / "lake.log").read_text()
    assert lake.rows("n") == [(1,)]


def test_under_nohup_a_hangup_is_ignored(lake):
    program, address = start(lake, "nohup")
    program.process.send_signal(signal.SIGHUP)
    lake.produce({"n": 2})
    wait_until("the next record is read", lambda: metric(address, "records_read_total"), 2)
    program.must_be_running()
