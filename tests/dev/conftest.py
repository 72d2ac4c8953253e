"""These tests get all their settings from `caudal dev`, so they do not import `testbed`, which would remove them."""

import os
import subprocess

import pytest

if "CAUDAL_HTTP_URL" not in os.environ:
    pytest.exit("run these tests with tests/dev/run.sh")


@pytest.fixture
def caudal():
    def run(*arguments, stdin="", code=0):
        command = [os.environ["CAUDAL_BIN"], "--timeout", "60s", *arguments]
        result = subprocess.run(command, input=stdin, text=True, stdout=subprocess.PIPE, timeout=120)
        assert result.returncode == code, command
        return result.stdout

    return run
