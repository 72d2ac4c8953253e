"""The command line of a script that does something at random, so many times: it can be repeated by its seed."""

import os
import random
import sys

from tests.testbed.environment import default_seed


def arguments(default):
    """The paths CAUDAL and CHECK_HISTORY, the number of rounds and the seed. From here on chance follows it. Words after these are
    the script's own."""
    binary, checker = (os.path.abspath(path) for path in sys.argv[1:3])
    count = int(sys.argv[3]) if len(sys.argv) > 3 else default
    seed = int(sys.argv[4]) if len(sys.argv) > 4 else default_seed()
    name = os.path.splitext(os.path.basename(sys.argv[0]))[0]
    print(f"{name}: {count} rounds, seed {seed}", flush=True)
    random.seed(seed)
    return binary, checker, count, seed
