#!/usr/bin/env python3
"""Plants known bugs, one at a time, and demands that the tests find each.

    python3 tests/mutants/run.py [WORDS OF A BUG]

Each bug of bugs.json is a small change of production code. It is made in a copy of the tree (target/mutants), never
here. Tests run in their full form. First the unplanted copy must pass; then each planted one must fail, and not because it does not compile.
A bug that names a test must be found by that one; any other by the simulator and the models.
A bug that says what masks it (a second defence that catches the same) may go unfound, and is listed as such.
Exit 0 when all others are found, 1 when one is not or a change no longer fits the code.
"""

import json
import os
import pathlib
import shutil
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
COPY = ROOT / "target" / "mutants" / "tree"
LAKE = ["--manifest-path", "lake/Cargo.toml", "--workspace"]


def target_and_name(bug):
    """What cargo builds for the tests that find a bug, and the name of the one that does."""
    if "test" not in bug:
        return ["-p", "caudal-sim", "-p", "caudal-model"], []
    path, name = bug["test"].split("::")
    if path.startswith("broker/") and "/src/" in path:
        layer = path.split("/src/")[0].split("/")[1:][-1:]
        return ["-p", "-".join(["caudal-broker", *layer]), "--lib"], [name]
    if path.startswith("transfer/src/"):
        return ["-p", "caudal-transfer", "--lib"], [name]
    if path.startswith("lake/tests/"):
        return LAKE, [bug["test"].removeprefix("lake/tests/")]
    if path.startswith("lake/"):
        return [*LAKE, "--lib", "--bins"], [name]
    return ["--workspace", "--test", path.split("/")[1].removesuffix(".rs")], [name]


def cargo(target, name, *words):
    command = ["cargo", "test", "-q", *words, *target, "--", *name]
    if target == LAKE:
        command = ["cargo", "build", "-q", *LAKE] if "--no-run" in words else ["lake/tests/run.sh", *name]
    # With CAUDAL_LAKE_BIN, the Python tests would run a binary without the bug.
    return subprocess.run(command, cwd=COPY, env={**os.environ, "CAUDAL_LONG": "1", "CAUDAL_LAKE_BIN": ""}, capture_output=True, text=True)


def copy_tree():
    COPY.mkdir(parents=True, exist_ok=True)
    listed = subprocess.run(["git", "ls-files", "-z"], cwd=ROOT, capture_output=True, check=True).stdout
    for name in filter(None, listed.decode().split("\0")):
        source, target = ROOT / name, COPY / name
        if not source.is_file():
            continue
        if not target.exists() or target.read_bytes() != source.read_bytes():
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source, target)


def plant(text, bug):
    for change in filter(None, [bug, bug.get("also")]):
        if text.count(change["from"]) != 1:
            sys.exit(f"{bug['bug']}: the change does not fit {bug['file']} any more")
        text = text.replace(change["from"], change["to"])
    return text


def main():
    words = " ".join(sys.argv[1:])
    bugs = json.loads((pathlib.Path(__file__).parent / "bugs.json").read_text())
    bugs = [bug for bug in bugs if words in bug["bug"]]
    copy_tree()
    tried = []
    for test in map(target_and_name, bugs):
        if test not in tried and cargo(*test).returncode != 0:
            sys.exit(f"{' '.join(sum(test, []))}: fails without a planted bug")
        tried.append(test)
    missed = 0
    for bug in bugs:
        test = target_and_name(bug)
        path = COPY / bug["file"]
        whole = path.read_text()
        path.write_text(plant(whole, bug))
        try:
            built = cargo(*test, "--no-run")
            if built.returncode != 0:
                sys.exit(f"{bug['bug']}: does not compile\n{built.stderr}")
            found = cargo(*test, "--no-fail-fast")
        finally:
            path.write_text(whole)
        by = [line.strip() for line in found.stdout.splitlines() if line.startswith(("seed ", "FAILED ")) or "panicked" in line]
        masked = bug.get("masked")
        word = "found " if found.returncode else "masked" if masked else "MISSED"
        print(f"{word}  {bug['bug']}", *(by[:1] or [masked or ""]), sep="  ", flush=True)
        missed += word == "MISSED"
    sys.exit(1 if missed else 0)


if __name__ == "__main__":
    main()
