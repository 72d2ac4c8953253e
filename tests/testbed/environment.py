"""Removes the variables with which a test could reach a contributor's own cluster or cloud account.

Importing `testbed` does this, and so does `env.sh`, which runs this file to learn the names. It happens once for a tree of
processes, because a script may then set such variables for its children.
"""

import os

MARKER = "TESTBED_IS_CLEAN"

_REMOVED = ("CAUDAL_", "XDG_CONFIG_HOME", "CREDENTIALS_DIRECTORY", "AWS_", "AZURE_", "GOOGLE_", "IDENTITY_ENDPOINT")

# The scripts' own settings, which neither the broker nor the CLI reads.
_KEPT = frozenset(
    f"CAUDAL_{name}"
    for name in "BIN CI_RUN LAKE_BIN LAKE_FAULTS LAKE_RELEASED LONG MINUTES ORACLE_SEEDS PAYMENTS RELEASED ROUNDS SEED SEEDS TRANSACTIONS".split()
)


def unwanted() -> list[str]:
    """The names of the inherited variables to remove."""
    if MARKER in os.environ:
        return []
    return [name for name in os.environ if name.startswith(_REMOVED) and name not in _KEPT]


def clean() -> None:
    """Changes the environment of this process and its children."""
    for name in unwanted():
        del os.environ[name]
    os.environ[MARKER] = "1"


def default_seed() -> int:
    """The seed of a script that is not given one. It is fixed, unless `CAUDAL_SEED` names another, as `.ci/long` does."""
    return int(os.environ.get("CAUDAL_SEED") or 1)


if __name__ == "__main__":
    for variable in unwanted():
        print(variable)
