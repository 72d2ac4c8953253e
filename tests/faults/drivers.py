"""A Kafka client library in a process of its own. It reads one command from each line, and responds `ok [RESULT]` or `error TEXT`.

    init ID TIMEOUT_MS             creates the transactional producer
    begin, commit, abort
    send TOPIC VALUE…              returns when all are acknowledged; a value begins with its partition and a colon
    put TOPIC KEY=VALUE…           the same with keys; an empty value is a tombstone (librdkafka only)
    read TOPIC LEVEL VALUE…        reads partitions 0 and 1 until these values have arrived, and a little longer; returns all values
    copy ID FROM TO COUNT END      joins the group ID and copies COUNT records, with their offsets, in one transaction
    offset GROUP TOPIC OFFSET      adds an offset of partition 0 to the transaction (Java and librdkafka only)
    committed GROUP TOPIC          the stable offset of partition 0, or -1 (Java and librdkafka only)

The programs are in tests/kafka/transactions/ and tests/kafka/go/transactions/.
"""

import select
import subprocess

from tests.testbed import PATIENCE, Broken, lifeline


class Driver:
    def __init__(self, command, log):
        with open(log, "a") as errors:
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": errors}
            self.process = subprocess.Popen(command, bufsize=0, preexec_fn=lifeline.tie, **pipes)

    def call(self, *words):
        """Whether the command succeeded, and its result or error."""
        command = " ".join(map(str, words))
        try:
            self.process.stdin.write(f"{command}\n".encode())
        except BrokenPipeError:
            raise Broken(f"the client exited before `{command}`") from None
        if not select.select([self.process.stdout], [], [], PATIENCE)[0]:
            raise Broken(f"no response to `{command}` within {PATIENCE} s")
        line = self.process.stdout.readline().decode()
        if not line.endswith("\n"):
            raise Broken(f"the client exited during `{command}`")
        status, _, text = line.strip().partition(" ")
        return status == "ok", text

    def must(self, *words):
        succeeded, text = self.call(*words)
        if not succeeded:
            raise Broken(f"`{' '.join(map(str, words))}` failed: {text}")
        return text

    def close(self):
        self.process.kill()
        self.process.wait()
