"""Tests the runner with fake systems: python3 -m benches.runner.test_runner"""

import io
import tempfile
import unittest
from contextlib import redirect_stderr, redirect_stdout
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock, patch

from benches.compare.packages import ROOT
from benches.runner import chart, command, options, publish, summary
from benches.runner.loop import Loop, Timing
from benches.runner.results import Comparison, Result
from benches.runner.row import BOTH_SYNC, CAUDAL, EACH_DURABILITY, KAFKA, MEMORY_CAUDAL, SDK, SYNCED_KAFKA, Place, Row, Sample, System, Turn
from tests.testbed import Broken

FIRST = Row("first", "a row", Mock(), ("MB/s",), table="one")
SECOND, THIRD = replace(FIRST, name="second"), replace(FIRST, name="third", table="two")
ROWS = [FIRST, SECOND, THIRD]
PAGE = "".join(f"<!-- {name} is generated from here -->\nold {name}\n{publish.END}\n" for name in ("one", "two"))


class FakeSystems:
    """Each run takes a second."""

    def __init__(self) -> None:
        self.rates = {CAUDAL: 100, MEMORY_CAUDAL: 210, KAFKA: 200, SYNCED_KAFKA: 10}
        self.cold_runs = 0
        # By the number of the run, from 1.
        self.errors: dict[int, BaseException] = {}
        self.turns: list[Turn] = []

    def run(self, turn: Turn) -> Sample:
        self.turns.append(turn)
        if error := self.errors.pop(len(self.turns), None):
            raise error
        is_cold = turn.system == KAFKA and self.cold_runs > 0
        self.cold_runs -= is_cold
        return {"MB/s": self.rates.get(turn.system, 125) + len(turn.settings), "JIT cores": is_cold}

    def loop(self, warm: float = 0, rewarm: float = 0) -> Loop:
        return Loop(self.run, Timing(3, 2, warm, rewarm, trial_seconds=1), lambda: len(self.turns))

    def warm_ups(self) -> list[System]:
        return [turn.system for turn in self.turns if turn.is_warm_up]


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.systems = FakeSystems()
        self.enterContext(redirect_stderr(io.StringIO()))


class Turns(Case):
    def test_each_repeat_runs_every_system_and_begins_with_another(self) -> None:
        self.systems.loop().measure(FIRST)
        order = [turn.system for turn in self.systems.turns]
        self.assertEqual(len(set(order[::4])), 3)
        for start in (0, 4, 8):
            self.assertCountEqual(order[start : start + 4], EACH_DURABILITY)

    def test_kafka_warms_up_until_its_compilers_are_idle(self) -> None:
        self.systems.cold_runs = 2
        result = self.systems.loop(warm=60).measure(FIRST)
        self.assertEqual(self.systems.warm_ups(), [KAFKA, SYNCED_KAFKA, KAFKA, KAFKA])
        self.assertEqual(result.series(KAFKA, "JIT cores"), [0, 0, 0])

    def test_a_row_that_was_warmed_up_ahead_is_measured_at_once(self) -> None:
        loop = self.systems.loop(warm=60)
        loop.warm_up_ahead(ROWS, must_stop=lambda: bool(self.systems.turns))
        loop.measure(FIRST)
        self.assertEqual(len(self.systems.warm_ups()), 2)
        loop.measure(SECOND)
        self.assertEqual(len(self.systems.warm_ups()), 4)

    def test_a_primer_runs_again_after_a_warm_up_ahead(self) -> None:
        row = replace(FIRST, primer=replace(SECOND, systems=(KAFKA,)))
        loop = self.systems.loop(warm=60)
        loop.warm_up_ahead([row], must_stop=lambda: False)
        self.systems.turns.clear()
        loop.measure(row)
        self.assertEqual([turn.row.name for turn in self.systems.turns if turn.is_warm_up], ["second", "first", "first"])

    def test_a_cold_run_is_repeated(self) -> None:
        self.systems.cold_runs = 2
        self.assertEqual(self.systems.loop(rewarm=5).measure(FIRST).series(KAFKA, "JIT cores"), [0, 0, 0])

    def test_a_kafka_that_stays_cold_has_no_ratio(self) -> None:
        self.systems.cold_runs = 1000
        result = self.systems.loop(warm=5, rewarm=5).measure(FIRST)
        self.assertIn("| 100 | 210 | not warm | 10 | 10 (10 to 10), Caudal |", publish.main_table([(FIRST, result)]))
        self.assertFalse(result.is_complete(FIRST))

    def test_caudal_gets_the_settings_that_are_best_for_kafka(self) -> None:
        result = self.systems.loop().measure(replace(FIRST, settings={KAFKA: ["slow", "fastest", "fast"]}))
        self.assertEqual(set(result.settings.values()), {"fastest"})
        self.assertEqual({turn.system for turn in self.systems.turns if turn.seconds == 1}, {KAFKA, SYNCED_KAFKA})

    def test_a_failed_system_loses_its_samples_and_the_others_continue(self) -> None:
        self.systems.errors[5] = Broken("lost a record")
        result = self.systems.loop().measure(FIRST)
        self.assertEqual(result.failed, {MEMORY_CAUDAL.label: "lost a record"})
        self.assertEqual([len(result.series(system, "MB/s")) for system in EACH_DURABILITY], [3, 0, 3, 3])


class Verdicts(Case):
    def test_a_small_or_disputed_difference_is_a_tie(self) -> None:
        self.assertTrue(Comparison([12, 12], [10, 10], True).is_tie)
        self.assertTrue(Comparison([20, 20, 9], [10, 10, 10], True).is_tie)

    def test_the_lower_latency_is_ahead(self) -> None:
        self.assertEqual(publish.ratio_cell(Comparison([1, 3], [4, 4], False)), "0.50 (0.25 to 0.75), Caudal")

    def test_a_system_that_fell_behind_gets_no_ratio_of_latencies(self) -> None:
        kept_up = [{"p50": 2.0, "sustained": 1.0}]
        result = Result(samples={CAUDAL.label: kept_up, KAFKA.label: kept_up, SYNCED_KAFKA.label: [{"p50": 4000, "sustained": 0}]})
        self.assertEqual(publish.comparison_cell(result, "p50", CAUDAL, SYNCED_KAFKA), "Kafka could not sustain the rate")
        self.assertEqual(publish.comparison_cell(result, "p50", CAUDAL, KAFKA), "1.0 (1.0 to 1.0), tie")

    def test_a_table_names_the_file_system_of_its_modelled_volume(self) -> None:
        result = Result(setup="2 cores, ext4 on the local disk; caudal")
        self.assertEqual(publish.setup_of(replace(FIRST, place=Place(volume="gp3")), result), "2 cores, xfs on the modelled volume `gp3`; caudal")
        self.assertEqual(publish.setup_of(FIRST, result), result.setup)

    def test_three_kafka_brokers_get_the_better_of_both_jit_modes(self) -> None:
        row = replace(FIRST, place=Place(3))
        saved: dict[str, Result] = {"first": self.systems.loop().measure(row)}
        self.assertRaises(publish.Unpublishable, publish.result_of, row, saved)
        self.systems.rates[KAFKA] = 300
        saved["first, C1"] = self.systems.loop().measure(row)
        self.assertEqual(publish.result_of(row, saved).series(KAFKA, "MB/s"), [300, 300, 300])
        saved["first, C1"].runs = "3 runs of 1 s"
        self.assertRaises(publish.Unpublishable, publish.result_of, row, saved)

    def test_each_of_kafkas_metrics_comes_from_its_better_jit_mode(self) -> None:
        row = replace(FIRST, place=Place(3), metrics=("p50", "CPU"))
        default = Result(samples={CAUDAL.label: [{"p50": 9, "CPU": 9}], KAFKA.label: [{"p50": 2, "CPU": 5}]})
        quick = Result(samples={KAFKA.label: [{"p50": 1, "CPU": 7}]})
        result = publish.result_of(row, {"first": default, "first, C1": quick})
        self.assertEqual(result.samples, {CAUDAL.label: [{"p50": 9, "CPU": 9}], KAFKA.label: [{"p50": 1, "CPU": 5}]})

    def test_the_summary_shows_the_headlines_and_counts_all_rows(self) -> None:
        measured = [(replace(FIRST, is_headline=True), self.systems.loop().measure(FIRST))]
        self.systems.rates[MEMORY_CAUDAL] = 50
        measured.append((SECOND, self.systems.loop().measure(SECOND)))
        text = summary.render(measured)
        self.assertIn("(`first`) | local disk | MB/s | Kafka, 2.0 × | tie | Caudal, 10 × |", text)
        self.assertNotIn("(`second`)", text)
        self.assertIn("| neither syncs | 0 | 1 | 1 |", text)
        self.assertIn("Kafka is ahead in `second`.", text)

    def test_the_summary_gives_no_factor_against_a_system_that_fell_behind(self) -> None:
        result = Result(samples={CAUDAL.label: [{"p50": 2, "sustained": 1}], SYNCED_KAFKA.label: [{"p50": 4000, "sustained": 0}]})
        self.assertEqual(summary.verdict(replace(FIRST, metrics=("p50",)), result, BOTH_SYNC), ("Caudal", "Kafka could not sustain the rate"))

    def test_the_chart_adds_the_largest_loss_at_equal_durability(self) -> None:
        measured = []
        for row, rate in zip(ROWS, (210, 50, 100)):
            self.systems.rates[MEMORY_CAUDAL] = rate
            measured.append((row, self.systems.loop().measure(row)))
        self.assertEqual(chart.select(measured[:1]), [])
        [group] = chart.select(measured)
        self.assertEqual([bar.advantage for bar in group.bars.values()], [10, 0.25])
        self.assertIn("4.0 ×", chart.draw([group]))

    def test_the_page_and_the_chart_match_the_published_rows(self) -> None:
        page = (ROOT / "docs/reference/benchmarks.md").read_text("utf-8")
        for row in command.PUBLISHED:
            self.assertEqual(page.count(f"<!-- {row.table} is generated"), 1, row.table)
        self.assertLessEqual(set(chart.ROWS), {row.name for row in command.PUBLISHED if row.is_headline})
        self.assertEqual(page.count("<!-- the summary is generated"), 1)

    def test_a_cloud_row_names_the_systems_that_had_no_idle_core(self) -> None:
        result = Result(samples={CAUDAL.label: [{"idle cores": 0.1}], KAFKA.label: [{"idle cores": 1}]})
        text = publish.caveats([(replace(FIRST, place=Place(is_cloud=True)), result)])
        self.assertEqual(text, "The cores were saturated, so the CPU may have limited `first` on Caudal.")


class Commands(Case):
    def setUp(self) -> None:
        super().setUp()
        self.page = Path(self.enterContext(tempfile.TemporaryDirectory()), "page.md")
        self.page.write_text(PAGE)
        lab = Mock(return_value=Mock(run=self.systems.run))
        self.enterContext(patch.multiple(command, Lab=lab, PUBLISHED=ROWS, prepare=Mock(return_value=None), output=Mock(return_value="caudal 1")))

    def command(self, arguments: str, rows: list[Row] = ROWS) -> str:
        self.systems.turns.clear()
        parser = options.parser("fake", "", rows, seconds=1)
        parser.set_defaults(caudal=Path("caudal"), work=self.page.parent, page=self.page, warm=0, repeats=1)
        with redirect_stdout(io.StringIO()) as printed:
            command.run(parser, parser.parse_args(arguments.split()), rows)
        return printed.getvalue()

    def assert_page_has(self, text: str) -> None:
        self.assertIn(text, " ".join(self.page.read_text("utf-8").split()))

    def test_a_table_has_three_columns_and_names_its_build(self) -> None:
        self.command("--publish --build profile-guided")
        self.assert_page_has("| 0.50 (0.50 to 0.50), Kafka | 1.1 (1.1 to 1.1), tie | 10 (10 to 10), Caudal |")
        self.assert_page_has("a profile-guided build")

    def test_a_headline_row_runs_longer_and_its_table_says_so(self) -> None:
        rows = [FIRST, replace(SECOND, is_headline=True, systems=(*EACH_DURABILITY, SDK))]
        self.command("--publish --baseline old --headline-repeats 2", rows)
        lengths = {(turn.row.name, turn.system.uses_sdk, turn.seconds) for turn in self.systems.turns}
        self.assertEqual(lengths, {("first", False, 1), ("second", False, 20), ("second", True, 1)})
        self.assert_page_has("Medians of 1 run of 1 s; in `second`, of 2 runs of 20 s (1 s with other clients).")
        self.command("--no-kafka", rows)
        self.assertEqual({turn.seconds for turn in self.systems.turns}, {1})

    def test_a_table_without_all_its_rows_is_unchanged(self) -> None:
        self.command("--publish --skip second")
        self.assert_page_has("old one")
        self.assert_page_has("`third`")

    def test_an_interrupted_run_is_published_and_continued(self) -> None:
        self.systems.errors[10] = KeyboardInterrupt()
        with redirect_stderr(io.StringIO()) as progress:
            self.assertRaises(KeyboardInterrupt, self.command, "--publish")
        self.assertIn("not measured: third.", progress.getvalue())
        self.assert_page_has("`second`")
        self.command("--resume")
        self.assertEqual({turn.row.name for turn in self.systems.turns}, {"third"})

    def test_the_results_of_another_build_are_not_continued(self) -> None:
        self.command("")
        self.command("--resume --build profile-guided")
        self.assertEqual(len(self.systems.turns), 12)

    def test_shorter_runs_are_not_continued(self) -> None:
        self.command("")
        self.command("--resume --seconds 2")
        self.assertEqual(len(self.systems.turns), 12)

    def test_a_failure_is_marked_and_fails_the_command(self) -> None:
        self.systems.errors[1] = Broken("crashed")
        self.assertRaisesRegex(SystemExit, "Caudal in first", self.command, "--publish")
        self.assert_page_has("| failed |")
        self.command("--resume")
        self.assertEqual({turn.row.name for turn in self.systems.turns}, {"first"})

    def test_a_wrong_binary_fails_before_the_downloads(self) -> None:
        with patch.object(command, "output", side_effect=OSError("no such file")), patch.object(command, "prepare") as prepare:
            self.assertRaisesRegex(SystemExit, "no such file", self.command, "")
        prepare.assert_not_called()

    def test_an_experiment_is_never_published(self) -> None:
        self.command("--no-kafka")
        self.command("--publish-only")
        self.assertEqual(self.page.read_text(), PAGE)

    def test_a_baseline_costs_one_more_run(self) -> None:
        self.assertIn("| 125 | 100 | 0.8 | **worse** |", self.command("--only first --baseline old"))
        self.assertEqual(len(self.systems.turns), 5)


if __name__ == "__main__":
    unittest.main()
