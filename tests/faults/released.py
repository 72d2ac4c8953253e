"""The broker of the release from which rolling upgrades work: prebuilt, or built from the history of this clone.

`CAUDAL_RELEASED` names a prebuilt binary of that release.
"""

import os
import subprocess
import tempfile

from tests.testbed import lifeline

ROOT = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", ".."))

VERSION = "0.8.0"
COMMIT = "e86c07d3"


def git(*words, **more):
    return subprocess.run(["git", "-C", ROOT, *words], stdin=subprocess.DEVNULL, capture_output=True, **more)


def unusable():
    """Why the release cannot be built here, or nothing."""
    if os.environ.get("CAUDAL_RELEASED"):
        return None
    if git("cat-file", "-e", f"{COMMIT}^{{commit}}").returncode:
        return f"the history here does not reach release {VERSION}: git fetch --unshallow"
    return None


def binary():
    """The broker of the release. Unless it is prebuilt, it is built once and kept in `target/releases/`."""
    if os.environ.get("CAUDAL_RELEASED"):
        return os.path.abspath(os.environ["CAUDAL_RELEASED"])
    target = os.path.abspath(os.environ.get("CARGO_TARGET_DIR", os.path.join(ROOT, "target")))
    kept = os.path.join(target, "releases", COMMIT, "caudal")
    if not os.path.exists(kept):
        print(f"building release {VERSION}", flush=True)
        built = _build(os.path.join(target, "releases", "build"))
        os.makedirs(os.path.dirname(kept), exist_ok=True)
        os.rename(built, kept)
    return kept


def _build(target):
    """Cargo tells two checkouts of a workspace apart only by the times of their files. So the release has a target directory apart
    from today's, and its files get the current time: it reuses the dependencies of an earlier build, and none of Caudal's crates."""
    with tempfile.TemporaryDirectory(prefix="caudal-release-") as source:
        subprocess.run(["tar", "-x", "--touch", "-C", source], input=git("archive", COMMIT, check=True).stdout, check=True)
        directories = {"CARGO_TARGET_DIR": target, "CARGO_BUILD_BUILD_DIR": target}
        environment = {**os.environ, **directories, "CARGO_INCREMENTAL": "0", "CARGO_PROFILE_DEV_DEBUG": "0"}
        command = ["cargo", "build", "--locked", "--package", "caudal", "--bin", "caudal"]
        subprocess.run(command, cwd=source, env=environment, check=True, preexec_fn=lifeline.tie)
    return os.path.join(target, "debug", "caudal")
