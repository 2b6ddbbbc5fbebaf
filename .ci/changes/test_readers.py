import re
import unittest
from pathlib import Path

import readers
import scope
from readers import Unit

ROOT = Path(__file__).resolve().parents[2]
PACKAGES = readers.workspace(ROOT)
EMBEDDED = {"highwater-rig": ["scenarios/calm.toml"], "highwater-seeded-bugs": ["crates/seeded-bugs/bugs/log.toml"]}


def units_of(package):
    files = frozenset([str(Path(package.directory) / "src/lib.rs"), *EMBEDDED.get(package.name, [])])
    tests = {it for it in readers.OPENED if scope.is_in(it, (f"{package.directory}/src",))}
    return [Unit(package.name, "", files), Unit(package.name, "--lib", files | tests)]


UNITS = [
    *(unit for package in PACKAGES for unit in units_of(package)),
    Unit("highwater", "--test tidy", frozenset()),
    Unit("highwater", "--test e2e", frozenset(["tests/e2e/main.rs", "docs/guide.md"])),
]


def selected(*files):
    """Names unit tests by their crate, and other tests by their binary. Tidy must be among them."""
    flags = readers.selected_tests(files, UNITS, PACKAGES)
    names = {
        package.removeprefix("highwater-") if it == "--lib" else it.split()[1]
        for package in flags
        for it in flags[package]
    }
    names.remove("tidy")
    return names


class Selection(unittest.TestCase):
    def test_library_selects_its_dependents(self):
        users = {"rig", "report", "campaign", "bench", "highwater", "e2e"}
        self.assertEqual(selected("nemesis/src/lib.rs"), users | {"nemesis"})
        self.assertEqual(selected("scenarios/calm.toml"), users)
        self.assertEqual(selected("src/main.rs"), {"highwater", "e2e"})
        self.assertEqual(selected(), set())

    def test_file_of_a_test_selects_no_dependent(self):
        self.assertEqual(selected("workloads/src/lanes/tests.rs"), {"workloads"})
        self.assertEqual(selected("checkers/tests/verdicts.txt"), {"checkers"})
        self.assertEqual(selected("tests/e2e/main.rs"), {"e2e"})

    def test_page_selects_only_its_readers(self):
        self.assertEqual(selected("CHANGELOG.md", "docs/nightly.md"), set())
        self.assertEqual(selected("docs/guide.md"), {"e2e"})
        self.assertEqual(selected("docs/reference/lanes.md"), {"highwater", "workloads"})

    def test_file_without_a_known_reader_selects_all(self):
        for file in ["Cargo.lock", "crates/wire/Cargo.toml", "nemesis.txt", "scenarios/deleted.toml"]:
            self.assertEqual(len(selected(file)), len(PACKAGES), file)

    def test_broker_selects_the_tests_of_its_edits_but_not_their_other_users(self):
        self.assertIn("seeded-bugs", selected("crates/broker/src/lib.rs"))
        self.assertNotIn("replication", selected("crates/broker/src/lib.rs"))
        self.assertNotIn("history", selected("crates/seeded-bugs/bugs/log.toml"))

    def test_compiler_lists_files_through_links_and_with_spaces(self):
        rule = "/t/a.d: crates/rig/scenarios/calm.toml src/../a\\ b.md /elsewhere/c.rs\n\nother:\n"
        self.assertEqual(readers.listed_files(ROOT, rule), {"scenarios/calm.toml", "a b.md"})

    def test_listed_paths_and_packages_exist(self):
        opened = [path for paths in readers.OPENED.values() for path in paths]
        for it in [*readers.OPENED, *opened, *readers.ROOT_DATA, *readers.UNTESTED]:
            self.assertTrue((ROOT / it).exists(), it)
        self.assertLess({readers.SUMMARY_PACKAGE, readers.FEATURES_PACKAGE}, {it.name for it in PACKAGES})

    def test_each_source_that_opens_a_page_or_leaves_its_package_is_listed(self):
        outside = re.compile(r'["@]/?(\.\.[/"]|docs/(?!examples))')
        for file in scope.git(ROOT, "grep", "-lE", r"CARGO_MANIFEST_DIR|\.\./", "*.rs", ":!tests/tidy").split():
            lines = (ROOT / file).read_text().splitlines()
            opening = [it for it in lines if re.search(r"CARGO_MANIFEST_DIR|source\(|read_to_string|@\.\./", it)]
            self.assertTrue(file in readers.OPENED or not any(map(outside.search, opening)), file)
