"""These tests get all their settings from `caudal dev`, so they do not import `testbed`, which would remove them."""

import os
import subprocess

import pytest

if "CAUDAL_HTTP_URL" not in os.environ:
    pytest.exit("run these tests with tests/dev/run.sh")


@pytest.fixture
def caudal():
    def run(*arguments, stdin=""):
        command = [os.environ["CAUDAL_BIN"], "--timeout", "60s", *arguments]
        return subprocess.run(command, input=stdin, text=True, stdout=subprocess.PIPE, check=True, timeout=120).stdout

    return run
