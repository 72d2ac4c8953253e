"""The brokers of releases: prebuilt, or built from the history of this clone.

`CAUDAL_FROM` selects one release by its commit. `CAUDAL_RELEASED` names a prebuilt binary of that release.
"""

import math
import os
import subprocess
import sys
import tempfile

from tests.testbed import lifeline

ROOT = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", ".."))

# The highest format level of each release.
LEVELS = {"3830496": 1, "aeaf50a": 2, "304e1a6": 3, "b747525": 4, "64686283": 4, "50f61259": 4, "a7338467": 4, "e86c07d3": 4}


def releases(since_level=1, until_level=math.inf):
    """The commits of the selected release, or of all whose highest format level is in this range."""
    if missing := set(os.listdir(os.path.join(ROOT, "tests", "compat", "releases"))) - LEVELS.keys():
        sys.exit(f"add the format level of {', '.join(missing)} to LEVELS in {__file__}")
    known = [commit for commit, level in LEVELS.items() if since_level <= level <= until_level]
    selected = os.environ.get("CAUDAL_FROM")
    if selected and selected not in known:
        sys.exit(f"CAUDAL_FROM={selected} is not a release that this script covers: use one of {', '.join(known)}")
    if os.environ.get("CAUDAL_RELEASED") and not selected:
        sys.exit(f"set CAUDAL_FROM to the release that CAUDAL_RELEASED was built from: one of {', '.join(known)}")
    return [selected] if selected else known


def git(*words, **more):
    return subprocess.run(["git", "-C", ROOT, *words], stdin=subprocess.DEVNULL, capture_output=True, **more)


def unusable():
    """Why a release cannot be built here, or nothing."""
    if os.environ.get("CAUDAL_RELEASED"):
        return None
    for commit in releases():
        if git("cat-file", "-e", f"{commit}^{{commit}}").returncode:
            return f"the history here does not reach release {commit}: git fetch --unshallow"
    return None


def binary(commit):
    """The broker of a release. Unless it is prebuilt, it is built once and kept in `target/releases/`."""
    if os.environ.get("CAUDAL_RELEASED"):
        return os.path.abspath(os.environ["CAUDAL_RELEASED"])
    target = os.path.abspath(os.environ.get("CARGO_TARGET_DIR", os.path.join(ROOT, "target")))
    kept = os.path.join(target, "releases", commit, "caudal")
    if not os.path.exists(kept):
        print(f"building release {commit}", flush=True)
        built = _build(commit, os.path.join(target, "releases", "build"))
        os.makedirs(os.path.dirname(kept), exist_ok=True)
        os.rename(built, kept)
    return kept


def _build(commit, target):
    """Cargo tells two checkouts of a workspace apart only by the times of their files. So releases have a target directory apart
    from today's, and their files get the current time: they share dependencies with each other, and none of their own crates."""
    with tempfile.TemporaryDirectory(prefix="caudal-release-") as source:
        subprocess.run(["tar", "-x", "--touch", "-C", source], input=git("archive", commit, check=True).stdout, check=True)
        directories = {"CARGO_TARGET_DIR": target, "CARGO_BUILD_BUILD_DIR": target}
        environment = {**os.environ, **directories, "CARGO_INCREMENTAL": "0", "CARGO_PROFILE_DEV_DEBUG": "0"}
        command = ["cargo", "build", "--locked", "--package", "caudal", "--bin", "caudal"]
        subprocess.run(command, cwd=source, env=environment, check=True, preexec_fn=lifeline.tie)
    return os.path.join(target, "debug", "caudal")
