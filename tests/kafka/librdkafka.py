"""Runs tests of librdkafka's suite against Apache Kafka and against Caudal, and compares the outcomes.

    librdkafka.py RUNNER [NUMBER…] KAFKA CAUDAL
"""

import os
import re
import subprocess
import sys
import tempfile
import textwrap
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

PATIENCE_S = 300
# The tests mostly wait.
AT_ONCE = 12

# A part of the suite. Left out are transactions, share groups, security, several brokers, slowed sockets, Kafka's scripts (0077 too),
# measurements of time, what the quick mode skips, and 0114, which names its topic by the path of its source.
# So is 0033: its consumer's periodic Metadata request can recreate the topics that it has just deleted. 0045 also subscribes to patterns.
NUMBERS = """
    0001 0002 0003 0005 0007 0008 0011 0012 0013 0014 0015 0017 0018 0019 0020 0021 0022 0026 0029 0030 0031 0034
    0035 0036 0039 0040 0041 0042 0044 0045 0048 0050 0051 0054 0056 0057 0059 0060 0061 0063 0064 0065 0067 0069
    0070 0073 0083 0084 0085 0086 0089 0090 0091 0093 0099 0102 0112 0118 0122 0123 0125 0127 0130 0132 0137 0140
""".split()


def run(runner: str, number: str, address: str) -> str:
    """Why the test did not pass: nothing, if it did. A failure may end the runner, so each test has its own."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "test.conf").write_text(f"bootstrap.servers={address}\n")
        # Quick, without those that need no broker or are known to fail.
        command = [runner, "-Q", "-L", "-K"]
        # Names of groups are drawn from the seed.
        environment = os.environ | {"TESTS": number, "TEST_SEED": number, "TEST_KAFKA_VERSION": "4.4.0"}
        try:
            ran = subprocess.run(command, cwd=folder, env=environment, capture_output=True, timeout=PATIENCE_S)
        except subprocess.TimeoutExpired:
            return f"not through after {PATIENCE_S} s"
    output = re.sub(r"\x1b\[\d*m", "", (ran.stdout + ran.stderr).decode(errors="replace"))
    if ran.returncode == 0:
        return "" if re.search(rf"\| {number}\w+ *\| +PASSED", output) else "the runner skipped it"
    failure = output.find("TEST FAILURE")
    return f"exit code {ran.returncode}\n{output[max(0, failure - 500) : failure + 500] if failure >= 0 else output[-1000:]}"


def main() -> None:
    runner, *numbers, kafka, caudal = sys.argv[1:]
    passed = failed = 0
    with ThreadPoolExecutor(AT_ONCE) as pool:
        runs = {number: [pool.submit(run, runner, number, address) for address in (kafka, caudal)] for number in numbers or NUMBERS}
        print("test, Apache Kafka, Caudal")
        for number, both in runs.items():
            theirs, ours = (running.result() for running in both)
            print(number, *("FAILED" if wrong else "ok" for wrong in (theirs, ours)), flush=True)
            if ours or theirs:
                print(textwrap.indent(ours or theirs, "    "), flush=True)
            passed += not ours
            failed += bool(ours and not theirs)
    print(f"Caudal passed {passed} of {len(runs)}, and failed {failed} that Apache Kafka passed")
    sys.exit(1 if failed or not passed else 0)


if __name__ == "__main__":
    main()
