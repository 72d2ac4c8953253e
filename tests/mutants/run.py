#!/usr/bin/env python3
"""Plants known bugs, one at a time, and demands that the tests find each.

Each bug of bugs.json is a small change of production code. It is made in a copy of the tree (target/mutants), never here.
A bug that names a test must be found by that one; any other by the simulator and the models. The test must pass without the bug,
and fail with it, in its short form or else in its full one. A bug that says what masks it may go unfound, and is listed as such.

Results are saved, so the same command continues an interrupted run. A bug that was found is planted again only if its entry, its
file or the file of its test has changed, or with --again.

The exit code is 0 if all bugs were found or masked, 1 if one was not, and 3 if some have not been tried yet.
"""

import argparse
import hashlib
import json
import math
import os
import pathlib
import shutil
import subprocess
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUGS = "tests/mutants/bugs.json"
COPY = ROOT / "target" / "mutants" / "tree"
RESULTS = COPY.with_name("results.json")
LAKE = ["--manifest-path", "lake/Cargo.toml", "--workspace"]
# How many bugs have their tests checked together, which saves compiling the unchanged code between them.
TOGETHER = 15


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


def cargo(target, name, *words, is_long=False):
    command = ["cargo", "test", "-q", *words, *target, "--", *name]
    if target == LAKE:
        command = ["cargo", "build", "-q", *LAKE] if "--no-run" in words else ["lake/tests/run.sh", *name]
    # These variables would select binaries without the bug, or put binaries with it into the user's target directory.
    inherited = {name: value for name, value in os.environ.items() if name not in ("CAUDAL_LAKE_BIN", "CAUDAL_LONG", "CARGO_TARGET_DIR")}
    environment = inherited | {"CARGO_INCREMENTAL": "1"} | ({"CAUDAL_LONG": "1"} if is_long else {})
    return subprocess.run(command, cwd=COPY, env=environment, capture_output=True, text=True)


def copy_tree():
    """This also removes a bug that a killed run has left in the copy."""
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


def fingerprint(bug):
    files = [bug["file"], *bug.get("test", "").split("::")[:1]]
    return hashlib.sha256(json.dumps([bug, *((ROOT / name).read_text() for name in files if name)]).encode()).hexdigest()


class Runner:
    def __init__(self):
        self.passing = set()

    def require_pass(self, bug, is_long):
        test = target_and_name(bug)
        if (key := (repr(test), is_long)) not in self.passing:
            done = cargo(*test, is_long=is_long)
            if done.returncode:
                sys.exit(f"{' '.join(sum(test, []))}: fails without a planted bug\n{done.stdout[-2000:]}{done.stderr[-2000:]}")
            self.passing.add(key)

    def failure(self, bug, is_long):
        """How the test fails with the bug, or None if it passes."""
        self.require_pass(bug, is_long)
        test, path = target_and_name(bug), COPY / bug["file"]
        original = path.read_text()
        path.write_text(plant(original, bug))
        try:
            built = cargo(*test, "--no-run")
            if built.returncode != 0:
                sys.exit(f"{bug['bug']}: does not compile\n{built.stderr}")
            done = cargo(*test, "--no-fail-fast", is_long=is_long)
        finally:
            path.write_text(original)
        lines = [line.strip() for line in done.stdout.splitlines() if line.startswith(("seed ", "FAILED ")) or "panicked" in line]
        return (lines or [f"exit code {done.returncode}"])[0] if done.returncode else None

    def result(self, bug):
        if failure := self.failure(bug, is_long=False) or self.failure(bug, is_long=True):
            return "found", failure
        return ("masked", bug["masked"]) if "masked" in bug else ("MISSED", "")


def names_at(commit):
    shown = subprocess.run(["git", "show", f"{commit}:{BUGS}"], cwd=ROOT, capture_output=True, text=True)
    if shown.returncode:
        sys.exit(f"cannot read the bugs of {commit}: {shown.stderr.strip()}")
    return {bug["bug"] for bug in json.loads(shown.stdout)}


def parse():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("words", nargs="*", help="only the bugs whose name contains these")
    parser.add_argument("--added", nargs=2, metavar=("OLD", "NEW"), help="only the bugs that the commit NEW has and OLD lacks")
    parser.add_argument("--minutes", type=float, default=math.inf, help="plant no further bug after this time")
    parser.add_argument("--again", action="store_true", help="discard the saved results of the selected bugs")
    return parser.parse_args()


def select(options):
    bugs = [bug for bug in json.loads((ROOT / BUGS).read_text()) if " ".join(options.words) in bug["bug"]]
    if options.added:
        added = names_at(options.added[1]) - names_at(options.added[0])
        bugs = [bug for bug in bugs if bug["bug"] in added]
    return bugs or sys.exit(f"no bug in {BUGS} matches")


def save(results):
    unfinished = RESULTS.with_suffix(".new")
    unfinished.write_text(json.dumps(results, indent=1))
    unfinished.replace(RESULTS)


def main():
    options, runner = parse(), Runner()
    bugs, deadline = select(options), time.monotonic() + options.minutes * 60
    copy_tree()
    results = json.loads(RESULTS.read_text()) if RESULTS.exists() else {}
    for bug in bugs:
        saved = results.get(bug["bug"])
        if saved and (options.again or saved["result"] == "MISSED" or saved["fingerprint"] != fingerprint(bug)):
            del results[bug["bug"]]
    save(results)
    pending = [bug for bug in bugs if bug["bug"] not in results]
    print(f"{len(bugs) - len(pending)} of {len(bugs)} bugs have saved results", flush=True)
    pending.sort(key=lambda bug: (target_and_name(bug)[0], bug["file"]))
    for at, bug in enumerate(pending):
        if time.monotonic() > deadline:
            break
        for upcoming in pending[at : at + TOGETHER] if at % TOGETHER == 0 else ():
            runner.require_pass(upcoming, is_long=False)
        result, detail = runner.result(bug)
        results[bug["bug"]] = {"result": result, "fingerprint": fingerprint(bug)}
        save(results)
        print(f"{result:6}  {bug['bug']}  {detail}", flush=True)
    outcomes = [results.get(bug["bug"], {"result": "not tried"})["result"] for bug in bugs]
    print(", ".join(f"{outcomes.count(outcome)} {outcome}" for outcome in ("found", "masked", "MISSED", "not tried")))
    if "not tried" in outcomes:
        print("run the same command again to continue")
    sys.exit(1 if "MISSED" in outcomes else 3 if "not tried" in outcomes else 0)


if __name__ == "__main__":
    main()
