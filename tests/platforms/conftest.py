"""Gives each test its own network, host name and working directory, so that it can use the default ports."""

import ctypes
import os

import pytest

from tests.faults.network import ip

CLONE_NEWUTS = 0x04000000
CLONE_NEWNET = 0x40000000


@pytest.fixture(autouse=True)
def isolated(tmp_path, monkeypatch):
    assert os.getpid() == 1, "start these tests with tests/platforms/run.sh"
    assert ctypes.CDLL(None).unshare(CLONE_NEWUTS | CLONE_NEWNET) == 0
    ip("link", "set", "lo", "up")
    monkeypatch.chdir(tmp_path)
