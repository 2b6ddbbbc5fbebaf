import dataclasses
import json
import unittest

import pages
import records
import results
import selection
from claims import ROOT, all_claims

CLAIMS = all_claims()


def record(claim, streak):
    return records.Record(claim.name, "highwater x", "abc", "2 cores", 1, True, [["a|b"]], streak)


class Evidence(unittest.TestCase):
    def test_pages_are_those_of_the_records(self):
        known = {it.claim: it for it in records.read(ROOT / "docs/data/records.jsonl")}
        for file, text in pages.render(CLAIMS, known).items():
            stored = (ROOT / "docs/data" / file).read_text()
            self.assertEqual(stored, text, "run `just evidence --merge`")

    def test_search_lists_each_anomaly_once(self):
        labels = ["stuck-hw (a.b), node-crash (crash:E:A.b)", "stuck-hw (c)", "G1a"]
        self.assertEqual(results.anomalies_of(labels), ["G1a", "node-crash", "stuck-hw"])

    def test_every_claim_has_a_table_and_a_unique_name(self):
        tables = {table.name for page in pages.PAGES.values() for table in page}
        self.assertEqual({claim.table for claim in CLAIMS}, tables)
        self.assertEqual(len({claim.name for claim in CLAIMS}), len(CLAIMS))

    def test_shards_divide_the_claims(self):
        shards = [claim.name for i in range(1, 9) for claim in selection.shard(CLAIMS, i, 8)]
        self.assertEqual(sorted(shards), sorted(claim.name for claim in CLAIMS))

    def test_every_gate_starts_some_slice_and_a_slice_needs_one_build(self):
        known = {claim.name: record(claim, 2) for claim in CLAIMS}
        slices = [selection.slice_order(CLAIMS, known, str(commit)) for commit in range(3000)]
        self.assertEqual({it[0].name for it in slices}, {it.name for it in CLAIMS if it.can_gate})
        self.assertTrue(all(len({it.needs_seeded_bugs for it in order}) == 1 for order in slices))

    def test_claim_that_failed_is_no_gate_until_it_has_held_twice(self):
        claim = next(it for it in CLAIMS if it.can_gate)
        current = record(claim, 9)
        for holds, is_gate in [(False, False), (True, False), (True, True)]:
            current = dataclasses.replace(current, streak=selection.next_streak(current, holds, 1))
            self.assertEqual(bool(selection.slice_order(CLAIMS, {claim.name: current}, "")), is_gate)

    def test_detection_needs_a_valid_control(self):
        for clean in (True, False):
            line = {"bug": "b", "mistake": "m", "caught": {"anomalies": ["lost-write"]}}
            line["control"] = {"clean": clean, "found": "lost-write"}
            output = results.Output(json.dumps({"lines": [line]}), 0, 0, 0)
            self.assertEqual(results.targeted_detection(output).holds, clean)

    def test_comparison_counts_its_outcomes_and_lists_differences_first(self):
        claims = [it for it in CLAIMS if it.table == "comparison"][:3]
        known = {
            claim.name: dataclasses.replace(record(claim, 1), rows=[[claim.subject, outcome, ""]])
            for claim, outcome in zip(claims, ["same", "different", "same"])
        }
        page = pages.render(claims, known)["comparison.md"]
        self.assertIn("**1 different, 2 same.**", page)
        self.assertLess(page.index("| different |"), page.index("| same |"))

    def test_claim_without_a_record_is_listed_as_not_measured(self):
        first, second = [it for it in CLAIMS if it.table == "search"][:2]
        page = pages.render([first, second], {first.name: record(first, 1)})["search.md"]
        self.assertIn("| a\\|b | 1 |", page)
        self.assertIn("| 1 | `highwater x` | `abc` | 2 cores |", page)
        self.assertIn(f"Not measured: `{second.subject}`.", page)
