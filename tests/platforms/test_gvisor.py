"""Brokers run under gVisor, which implements Linux's system calls and TCP itself."""

import sys
from pathlib import Path

import pytest

from tests.platforms.workload import BINARY, run


def sandboxed(*command):
    # Without an overlay, files are on the host's file system, as those of a volume are.
    return run("runsc", f"--root={Path.cwd()}/runsc", "--network=none", "--ignore-cgroups", "do", "--force-overlay=false", *command)


def test_two_shards_keep_their_port_and_survive_a_kill():
    assert "gVisor" in sandboxed("dmesg")
    sandboxed(sys.executable, "-m", "tests.platforms.workload")


@pytest.mark.parametrize("nodes", [1, 3])
def test_dev_runs_a_command(nodes):
    script = f'echo hello | "{BINARY}" produce orders && "{BINARY}" consume orders -e'
    assert "hello" in sandboxed(BINARY, "dev", f"--nodes={nodes}", "--topic=orders", "--", "sh", "-c", script).splitlines()
