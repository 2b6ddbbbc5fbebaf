import os
import subprocess
import tempfile
import unittest
from pathlib import Path

import scope


class Selection(unittest.TestCase):
    def test_only_manifests_and_cargo_configuration_change_the_build(self):
        for file in ["Cargo.toml", "crates/wire/Cargo.toml", "Cargo.lock", ".cargo/librdkafka.mk"]:
            self.assertTrue(scope.changes_build([file]), file)
        self.assertFalse(scope.changes_build(["clippy.toml", "src/lib.rs", ".cargo.md"]))

    def test_seeded_bugs_are_built_for_the_broker_and_its_rules(self):
        for crate in ["broker", "replication", "seeded-bugs"]:
            self.assertTrue(scope.changes_seeded_bugs([f"crates/{crate}/src/lib.rs"]), crate)
        self.assertFalse(scope.changes_seeded_bugs(["crates/broker/README.md", "src/lib.rs"]))

    def test_changed_scenarios_are_those_of_the_library(self):
        files = ["scenarios/a.toml", "scenarios/README.md", "scenarios/track-record/b.toml"]
        self.assertEqual(scope.changed_scenarios(files), ["a"])


class Base(unittest.TestCase):
    """The repository has the commits `old`, `first` and `second`. The last two are recent."""

    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.root = self.top
        self.git("init", "--initial-branch=main", "origin")
        self.root = self.top / "origin"
        for name, hour in [("old", 0), ("first", 10), ("second", 11)]:
            self.commit(name, hour)

    def git(self, *arguments, hour=0):
        env = {"PATH": os.environ["PATH"], "GIT_COMMITTER_DATE": f"2026-01-01T{hour:02}:00:00Z"}
        command = ["git", "-c", "user.name=test", "-c", "user.email=test@example.com", *arguments]
        subprocess.run(command, cwd=self.root, env=env, check=True, capture_output=True)

    def commit(self, name, hour):
        (self.root / name).write_text(name)
        self.git("add", name)
        self.git("commit", "--message", name, hour=hour)

    def clone(self, *flags):
        self.git("clone", *flags, self.root.as_uri(), self.top / "clone")
        self.root = self.top / "clone"

    def files(self, requested=""):
        return scope.files_between(self.root, scope.find_base(self.root, requested), scope.working_tree(self.root))

    def test_clean_clone_has_the_recent_commits(self):
        self.clone()
        self.assertEqual(self.files(), ["first", "second"])

    def test_shallow_clone_has_everything(self):
        self.clone("--depth=1")
        self.assertEqual(self.files(), ["first", "old", "second"])

    def test_work_has_its_commits_renames_and_untracked_files(self):
        self.clone()
        self.commit("mine", 12)
        self.git("mv", "old", "new")
        (self.root / "not added").write_text("")
        expected = ["mine", "new", "not added", "old"]
        self.assertEqual(self.files(), expected)
        self.git("remote", "remove", "origin")
        self.assertEqual(self.files(), expected)

    def test_requested_base_is_used_or_rejected(self):
        self.assertEqual(self.files("HEAD~"), ["second"])
        for wrong in ["mian", "--all"]:
            self.assertRaises(scope.NoSuchBase, self.files, wrong)

    def test_tree_that_passed_covers_its_untracked_files_and_their_later_commit(self):
        (self.root / "new").write_text("new")
        passed = self.top / "passed"
        self.assertIsNone(scope.passed_tree(self.root, passed))
        passed.write_text(scope.working_tree(self.root))
        self.assertEqual(scope.git(self.root, "status", "--short"), "?? new")
        self.commit("new", 12)
        (self.root / "old").unlink()
        base = scope.passed_tree(self.root, passed)
        self.assertEqual(scope.files_between(self.root, base, scope.working_tree(self.root)), ["old"])
        passed.write_text("1" * 40)
        self.assertIsNone(scope.passed_tree(self.root, passed))
