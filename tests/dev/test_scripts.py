"""`caudal consume --exec` finds the error in what real runtimes print."""

import json
import shlex
import sys

import pytest

FAILURES = {
    "node": (["node", "-e", "throw Object.assign(new TypeError('no such user'), {id: 7})"], "exit code 1: TypeError: no such user"),
    "promise": (["node", "-e", "Promise.reject(new Error('no such user'))"], "exit code 1: Error: no such user"),
    "logged": (["node", "-e", "console.error(new Error('no such user')); process.exit(2)"], "exit code 2: Error: no such user"),
    "python": ([sys.executable, "-c", r"raise ValueError('no such user\nid: 7')"], "exit code 1: ValueError: no such user id: 7"),
    "shell": (["bash", "-xc", "echo no such user >&2; exit 3"], "exit code 3: no such user"),
}


@pytest.mark.parametrize("name", FAILURES)
def test_the_reason_has_the_exit_code_and_the_error(caudal, name):
    command, reason = FAILURES[name]
    name = f"script-{name}"
    caudal("topic", "create", f"{name}-tasks", f"{name}-failed")
    caudal("queue", "create", name, "--topic", f"{name}-tasks", "--dead-letter-topic", f"{name}-failed", "--max-attempts", "1")
    caudal("produce", f"{name}-tasks", stdin="job\n")
    caudal("consume", "--queue", name, "-n", "1", "--exec", shlex.join(command), code=4)
    letter = json.loads(caudal("consume", f"{name}-failed", "-n", "1", "-f", "json"))
    assert {"key": "__dlq.errors.reason", "value": reason} in letter["headers"]
