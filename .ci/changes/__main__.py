"""Tells .ci/run which checks a change needs. STATE is the directory of its files.

  find STATE [--since-passed]   writes the changed files, and prints shell assignments
  tests STATE                   prints each package whose tests read one, with their flags
"""
import os
import shlex
import sys
from pathlib import Path

import readers
import scope

ROOT = Path(__file__).resolve().parents[2]


def find(state: Path, is_since_passed: bool) -> None:
    requested, tree = os.environ.get("HIGHWATER_BASE", ""), scope.working_tree(ROOT)
    base = scope.passed_tree(ROOT, state / "passed") if is_since_passed and not requested else None
    since = "the last tree that passed"
    if not base:
        try:
            base = scope.find_base(ROOT, requested)
        except scope.NoSuchBase as name:
            sys.exit(f"HIGHWATER_BASE is `{name}`; expected a commit that shares history with HEAD")
        since = scope.git(ROOT, "log", "-1", "--format=%h (%s)", base) if base else "the first commit"
    files = scope.files_between(ROOT, base, tree)
    (state / "changes").write_text("".join(f"{file}\n" for file in files))
    values = {
        "change": f"{len(files)} changed {'file' if len(files) == 1 else 'files'} since {since}",
        "changed_scenarios": " ".join(scope.changed_scenarios(files)),
        "changes_build": "1" if scope.changes_build(files) else "",
        "changes_seeded_bugs": "1" if scope.changes_seeded_bugs(files) else "",
        "tree": tree,
    }
    print(*(f"{name}={shlex.quote(value)}" for name, value in values.items()), sep="\n")


def tests(state: Path) -> None:
    packages = readers.workspace(ROOT)
    units = readers.built_units(ROOT, (state / "artifacts.json").read_text().splitlines(), packages)
    selected = readers.selected_tests((state / "changes").read_text().splitlines(), units, packages)
    # The end-to-end tests are the slowest, so they come last.
    for package in sorted(selected, key=lambda it: it == readers.ROOT_PACKAGE):
        print(package, *selected[package])


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["find", directory, *flags] if flags in ([], ["--since-passed"]):
            find(Path(directory), bool(flags))
        case ["tests", directory]:
            tests(Path(directory))
        case _:
            sys.exit(__doc__)
