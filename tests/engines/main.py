"""Runs one scenario on a new cluster, and prints the end of every log if it fails. run.sh passes the arguments.

usage: main.py SCENARIO CAUDAL JARS DIRECTORY [ARGUMENT…]
"""

import importlib
import sys
from contextlib import closing
from pathlib import Path

import lifeline
from brokers import Brokers
from checks import say
from clients import Broken
from programs import Programs, print_logs


def main():
    name, binary, jars, path, *arguments = sys.argv[1:]
    scenario, directory = importlib.import_module(name), Path(path)
    directory.mkdir()
    try:
        with closing(Brokers(binary, directory)) as brokers, closing(Programs(Path(jars), directory)) as programs:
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
