"""Tests of ledger.sh, with small parts in a temporary repository. `.ci/run ledger` runs them."""

import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

CI = Path(__file__).resolve().parent
NEVER = ["never", "-", "-", "-"]
UNFINISHED = "echo '!!! UNFINISHED: x'"


class LedgerTest(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.root)
        for directory in (".ci", "lake"):
            (self.root / directory).mkdir()
        for name in (".ci/steps.sh", ".ci/ledger.sh", "Cargo.toml", "lake/Cargo.toml"):
            shutil.copy(CI.parent / name, self.root / name)
        self.execute("git init -q && git config user.name ci && git config user.email ci@localhost")

    def execute(self, command: str, code: int = 0) -> str:
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.root)}
        # A background job inherits an ignored SIGINT, which bash cannot trap.
        arguments = ["env", "--default-signal=INT", "bash", "-c", command]
        result = subprocess.run(arguments, cwd=self.root, env=environment, capture_output=True, text=True, timeout=120)
        self.assertEqual(result.returncode, code, result.stdout + result.stderr)
        return result.stdout + result.stderr

    def declare(self, ledger: str = "", setup: str = ":", **parts: str) -> None:
        lines = ["#!/usr/bin/env bash", "source .ci/ledger.sh", "part_tools() { :; }", "part_packages() { :; }", setup]
        lines += [f"part {name} description\npart_{name}() {{\n{body}\n}}" for name, body in parts.items()]
        (self.root / ".ci/long").write_text("\n".join([*lines, 'run_long "$@"\n']))
        (self.root / ".ci/ledger.txt").write_text(ledger)
        self.execute("chmod +x .ci/long && git add -A && git commit -qm parts")

    def ledger(self) -> dict[str, list[str]]:
        rows = [line.split() for line in (self.root / ".ci/ledger.txt").read_text().splitlines()]
        return {row[0]: row[1:] for row in rows if not row[0].startswith("#")}

    def stale(self, minutes: int) -> list[str]:
        return re.findall(r"^--- ([\w-]+): ok", self.execute(f".ci/long --stale {minutes}"), re.MULTILINE)[2:]

    def assert_not_recorded(self, command: str, reason: str) -> None:
        self.assertRegex(self.execute(command), f"is not recorded: .*{reason}")
        self.assertEqual(self.ledger(), {})

    def test_a_pass_records_its_commit_duration_and_rounds(self) -> None:
        self.declare(a='rounds CAUDAL_ROUNDS 20; [ "$(printenv CAUDAL_ROUNDS)" = 20 ]; sleep 1', b=":")
        self.execute("CAUDAL_SEED=7 .ci/long")
        date, commit, seconds, rounds = self.ledger()["a"]
        self.assertRegex(date, r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ$")
        self.assertEqual(commit, self.execute("git rev-parse HEAD")[:12])
        self.assertGreaterEqual(int(seconds), 1)
        self.assertEqual((rounds, self.ledger()["b"][3]), ("CAUDAL_ROUNDS=20", "1"))

    def test_a_failed_part_keeps_its_last_pass_and_does_not_stop_the_others(self) -> None:
        for body in ("false; true", "echo '!!! SKIPPED: x'", "echo 'test result: ok. 0 passed;'", "setsid -f sleep 60 &>/dev/null"):
            with self.subTest(body):
                self.declare("a 2020-01-01T00:00:00Z abc 5 1\n", a=body, b="printf 'test result: ok. %s passed;\\n' 0 10")
                self.assertIn("FAILED in: a\n", self.execute(".ci/long", code=1))
                self.assertEqual(self.ledger()["a"], ["2020-01-01T00:00:00Z", "abc", "5", "1"])
                self.assertNotEqual(self.ledger()["b"], NEVER)

    def test_an_interrupt_keeps_only_the_earlier_passes(self) -> None:
        self.declare(a=":", b="kill -INT $$", c=":")
        self.execute(".ci/long", code=130)
        self.assertEqual([name for name, row in self.ledger().items() if row == NEVER], ["b", "c"])

    def test_a_tree_that_differs_from_the_commit_is_not_recorded(self) -> None:
        edit = "echo >>Cargo.toml"
        self.declare(a=":", edits=edit, reverts="git checkout Cargo.toml", commits=f"{edit}; git commit -qam edit")
        for before, parts in ((edit, "reverts a"), ("touch new", "a"), (":", "edits reverts"), (":", "commits"), ("rm -rf .git", "a")):
            with self.subTest(before=before, parts=parts):
                self.assert_not_recorded(f"git clean -qf; {before}; .ci/long {parts}", "working tree")

    def test_variables_may_extend_a_part_but_not_narrow_it(self) -> None:
        self.declare(a="rounds CAUDAL_ROUNDS 20; rounds CAUDAL_SEEDS 0..10")
        for setting in ("CAUDAL_ROUNDS=19", "CAUDAL_SEEDS=50..59", "CAUDAL_BIN=/bin/true", "PROPTEST_CASES=1", "UPDATE="):
            with self.subTest(setting):
                self.assert_not_recorded(f"{setting} .ci/long", setting.split("=")[0])
        self.assertIn("neither a number", self.execute("CAUDAL_ROUNDS=many .ci/long", code=1))
        self.execute("CAUDAL_ROUNDS=100 CAUDAL_SEEDS=50..60 .ci/long")
        self.assertEqual(self.ledger()["a"][3], "CAUDAL_ROUNDS=100,CAUDAL_SEEDS=50..60")

    def test_a_part_with_a_minimum_records_fewer_rounds_than_its_default(self) -> None:
        self.declare(a="rounds CAUDAL_ROUNDS 20 3")
        self.assert_not_recorded("CAUDAL_ROUNDS=2 .ci/long", "CAUDAL_ROUNDS")
        self.execute("CAUDAL_ROUNDS=3 .ci/long")
        self.assertEqual(self.ledger()["a"][3], "CAUDAL_ROUNDS=3")

    def test_stale_runs_new_parts_and_then_the_oldest_that_fit_without_needing_their_commits(self) -> None:
        passes = (("removed", 2019, 1), ("recent", 2022, 1), ("old", 2021, 1), ("slow", 2020, 601))
        ledger = "".join(f"{name} {year}-01-01T00:00:00Z abc {seconds} 1\n" for name, year, seconds in passes)
        self.declare(ledger + "waiting never - - -\n", recent=":", old=":", slow=":", waiting=":", new=":")
        self.assertEqual(self.stale(10), ["waiting", "new", "old", "recent"])
        self.assertEqual(list(self.ledger()), ["recent", "old", "slow", "waiting", "new"])
        self.assertEqual(self.stale(20)[0], "slow")

    def test_stale_starts_no_part_after_the_deadline(self) -> None:
        self.declare(setup="trap 'SECONDS=600' USR1", a="kill -USR1 $$", b=":")
        self.assertEqual(self.stale(10), ["a"])

    def test_an_unfinished_part_is_not_recorded_and_fails_only_without_stale(self) -> None:
        self.declare(a=UNFINISHED, b=":")
        self.assertIn("--- a: unfinished", self.execute(".ci/long --stale 10"))
        self.assertEqual(self.ledger()["a"], NEVER)
        self.assertNotEqual(self.ledger()["b"], NEVER)

        for command in (".ci/long", ".ci/long a"):
            self.assertIn("FAILED in: a\n", self.execute(command, code=1))
        self.assertEqual(self.ledger()["a"], NEVER)

    def test_stale_fails_if_an_unfinished_part_also_has_a_fault(self) -> None:
        for fault in ("false", "echo '!!! SKIPPED: x'", "setsid -f sleep 60 &>/dev/null"):
            with self.subTest(fault):
                self.declare(a=f"{UNFINISHED}; {fault}")
                self.assertIn("FAILED in: a\n", self.execute(".ci/long --stale 10", code=1))

    def test_stale_rejects_invalid_arguments(self) -> None:
        self.declare(a=":")
        for arguments in ("", "0", "1.5", "5 a"):
            self.assertIn("positive number of minutes", self.execute(f".ci/long --stale {arguments}", code=1))


if __name__ == "__main__":
    unittest.main()
