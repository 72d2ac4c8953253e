"""Runs one scenario on a new cluster, and prints the end of every log if it fails. run.sh passes the arguments.

usage: python3 -m tests.engines.main SCENARIO CAUDAL JARS DIRECTORY [ARGUMENT…]
"""

import importlib
import sys
from contextlib import closing
from pathlib import Path

from tests.testbed import Broken, lifeline
from tests.engines.brokers import Brokers
from tests.engines.checks import say
from tests.engines.programs import Programs, print_logs


def main():
    name, binary, jars, path, *arguments = sys.argv[1:]
    scenario, directory = importlib.import_module(f"tests.engines.{name}"), Path(path)
    directory.mkdir()
    try:
        with closing(Brokers(binary, directory)) as brokers, closing(Programs(Path(jars), directory)) as programs:
            if hasattr(scenario, "configure"):
                scenario.configure(brokers, directory)
            brokers.start()
            scenario.run(brokers, programs, *arguments)
            brokers.wait_until_well()
            brokers.stop()
    except Broken as failure:
        print_logs(directory)
        sys.exit(f"FAILED: {name}: {failure}")
    say(f"{name} passed")


if __name__ == "__main__":
    lifeline.main(main)
