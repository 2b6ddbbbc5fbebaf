import contextlib
import dataclasses
import io
import json
import re
import shlex
import tempfile
import time
import tomllib
import unittest
from pathlib import Path
from unittest import mock

import pages
import records
import runner
import selection
import variations
from claims import ROOT, Claim, all_claims

import results

CLAIMS = all_claims()


def record(claim, streak):
    return records.Record(claim.name, "highwater x", "abc", "2 cores", 1, True, [["a|b"]], streak)


class Evidence(unittest.TestCase):
    def test_pages_are_those_of_the_records(self):
        known = {it.claim: it for it in records.read(ROOT / "docs/data/records.jsonl")}
        for file, text in pages.render(CLAIMS, known).items():
            stored = (ROOT / "docs/data" / file).read_text()
            self.assertEqual(stored, text, "run `just evidence --merge`")

    def test_every_claim_has_a_table_and_a_unique_name(self):
        tables = {table.name for page in pages.PAGES.values() for table in page}
        self.assertEqual({claim.table for claim in CLAIMS}, tables)
        self.assertEqual(len({claim.name for claim in CLAIMS}), len(CLAIMS))

    def test_shards_divide_the_claims(self):
        shards = [claim.name for i in range(1, 9) for claim in selection.shard(CLAIMS, i, 8)]
        self.assertEqual(sorted(shards), sorted(claim.name for claim in CLAIMS))

    def test_every_gate_starts_some_slice_and_a_slice_needs_one_build(self):
        known = {claim.name: record(claim, 2) for claim in CLAIMS}
        slices = [selection.slice_order(CLAIMS, known, str(commit)) for commit in range(1500)]
        self.assertEqual({it[0].name for it in slices}, {it.name for it in CLAIMS if it.can_gate})
        self.assertTrue(all(len({it.needs_seeded_bugs for it in order}) == 1 for order in slices))

    def test_slice_has_unrecorded_claims_but_no_long_ones(self):
        gate = next(it for it in CLAIMS if it.table == "track-record")
        order = selection.slice_order(CLAIMS, {gate.name: record(gate, 2)}, "")
        self.assertIs(order[0], gate)
        tables = {"applications", "findings", "track-record"}
        self.assertEqual({claim.table for claim in order}, tables)

    def test_findings_are_the_commands_of_their_pages(self):
        def subject(arguments):
            words = shlex.split(arguments.split(" --seed")[0], comments=True)
            return Path(words[2]).stem if words[2].endswith(".toml") else words[2].split("/")[0]

        page = "".join(it.read_text() for it in ROOT.glob("docs/findings/*.md")).replace("\\\n", "")
        documented = re.findall(r"^highwater ((?:scenario run|test) .*)", page, re.MULTILINE)
        claimed = [claim.arguments for claim in CLAIMS if claim.table == "findings"]
        self.assertEqual(set(map(subject, claimed)), set(map(subject, documented)))

    def test_only_controls_and_workarounds_expect_a_valid_run(self):
        for name, variation in variations.VARIATIONS.items():
            file = tomllib.loads(variations.scenario(name))
            (variant,) = file.get("variant", [{}])
            expect = file.get("expect", {}) | variant.get("expect", {})
            is_valid = variation["kind"] in ("control", "workaround")
            self.assertEqual("kafka" not in expect, is_valid, name)

    def test_speed_table_has_every_highlight(self):
        page = (ROOT / "docs/data/comparison.md").read_text()
        for words in pages.BENCH_HIGHLIGHTS.values():
            self.assertIn(f"| {words} |", page)

    def test_claim_that_failed_is_no_gate_until_it_has_held_twice(self):
        claim = next(it for it in CLAIMS if it.can_gate)
        current = record(claim, 9)
        for holds, is_gate in [(False, False), (True, False), (True, True)]:
            current = dataclasses.replace(current, streak=selection.next_streak(current, holds, 1))
            self.assertEqual(selection.is_gate(claim, {claim.name: current}), is_gate)

    def test_fixed_bug_has_no_result_only_if_a_prerequisite_is_missing(self):
        def read(unknown, missing):
            release = {"version": "1", "runs": ["r"], "as_expected": 0, "unknown": unknown}
            release["missing_prerequisite"] = missing
            bug = {"bug": "b", "title": "t", "anomaly": "a", "by_general_checker": False}
            bug |= {"affected": release, "fixed": release}
            return results.track_record(results.Output(json.dumps([bug]), 2, 0, 0))

        self.assertFalse(read(0, 0).holds)
        self.assertFalse(read(1, 0).holds)
        self.assertRaises(results.NoResult, read, 1, 1)

    def test_detection_needs_a_valid_control(self):
        for clean in (True, False):
            line = {"bug": "b", "mistake": "m", "caught": {"anomalies": ["lost-write"]}}
            line["control"] = {"clean": clean, "found": "lost-write"}
            output = results.Output(json.dumps({"lines": [line]}), 0, 0, 0)
            self.assertEqual(results.targeted_detection(output).holds, clean)

    def test_responses_hold_only_without_an_undecided_or_unexplained_difference(self):
        def read(outcome):
            group = {"api": "Fetch", "field": "f", "values": ["1", "2"], "lanes": ["a"]}
            group |= {"outcome": outcome, "deliberate": None}
            api = {"name": "Fetch", "versions": [[4, 17], [4, 4]], "responses": 9, "outcome": outcome}
            lanes = {"lanes": 1, "steps": 3, "compared_steps": 2, "apis": [api], "groups": [group]}
            text = json.dumps({"scenarios": [], "responses": [lanes]})
            return results.responses(results.Output(text, 1, 0, 0))

        row = ["Fetch", "different", "4 to 17", "4", "9", "`f` is `1`, then `2` (lanes: 1)."]
        self.assertEqual(read("different").rows, [row])
        self.assertTrue(read("unsupported").holds)
        self.assertFalse(read("different").holds)
        self.assertFalse(read("undecided").holds)

    def test_claim_without_a_record_is_listed_as_not_measured(self):
        first, second = [it for it in CLAIMS if it.table == "checkers"][:2]
        page = pages.render([first, second], {first.name: record(first, 1)})["speed.md"]
        self.assertIn("| a\\|b | 1 |", page)
        self.assertIn("| 1 | `highwater x` | `abc` | 2 cores |", page)
        self.assertIn(f"Not measured: `{second.subject}`.", page)


def shell_claim(subject, script, **fields):
    def read(output):
        return results.Result(output.json(), [])

    return Claim("t", subject, f"-c {shlex.quote(script)}", read, **fields)


class Running(unittest.TestCase):
    """Runs claims with a shell in place of the program."""

    def setUp(self):
        work = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(mock.patch.multiple(runner, WORK=work, STOP_SECONDS=0.1))
        self.printed = self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        self.runner = runner.Runner(is_release=False)
        self.runner.programs[False] = Path("/bin/sh")

    def test_failed_setup_or_command_and_unexpected_output_give_no_result(self):
        for script, setup in [("echo true", "false"), ("echo true; exit 69", ""), ("echo {", "")]:
            self.assertIsNone(self.runner.run(shell_claim("a", script, setup=setup))[0])
        self.assertTrue(self.runner.run(shell_claim("a", "echo true", setup="true"))[0].holds)

    def test_timeout_ends_a_command_that_ignores_sigterm(self):
        claim, start = shell_claim("a", "trap '' TERM; echo true; exec sleep 60"), time.monotonic()
        self.assertIsNone(self.runner.run(claim, timeout=0.2)[0])
        self.assertLess(time.monotonic() - start, 30)

    def test_only_a_gate_fails_the_slice(self):
        good, bad = (shell_claim(it, f"echo {it}", can_gate=True) for it in ("true", "false"))
        known = {good.name: record(good, 2)}
        self.assertTrue(self.runner.check_slice([good, bad], known, 120))
        self.assertIn("1 of 1 gates and 0 of 1 other claims hold", self.printed.getvalue())
        self.assertFalse(self.runner.check_slice([good, bad], known | {bad.name: record(bad, 2)}, 120))

    def test_only_the_first_gate_runs_beyond_the_budget(self):
        order = [shell_claim(name, "echo true", can_gate=True) for name in "abc"]
        self.assertTrue(self.runner.check_slice(order, {it.name: record(it, 2) for it in order[:2]}, 0))
        self.assertIn("1 of 1 gates and 0 of 0 other claims hold", self.printed.getvalue())
