"""Prints shell assignments that tell .ci/run which checks a change needs."""
import os
import shlex
import sys
from pathlib import Path

import scope

ROOT = Path(__file__).resolve().parents[2]


def main() -> None:
    try:
        base = scope.find_base(ROOT, os.environ.get("HIGHWATER_BASE", ""))
    except scope.NoSuchBase as name:
        sys.exit(f"HIGHWATER_BASE is `{name}`; expected a commit that shares history with HEAD")
    files = scope.files_since(ROOT, base)
    since = scope.git(ROOT, "log", "-1", "--format=%h (%s)", base) if base else "the first commit"
    values = {
        "change": f"{len(files)} changed {'file' if len(files) == 1 else 'files'} since {since}",
        "changed_packages": " ".join(scope.affected_packages(files, scope.workspace(ROOT))),
        "changed_scenarios": " ".join(scope.changed_scenarios(files)),
        "changes_build": "1" if scope.changes_build(files) else "",
        "changes_seeded_bugs": "1" if scope.changes_seeded_bugs(files) else "",
    }
    print(*(f"{name}={shlex.quote(value)}" for name, value in values.items()), sep="\n")


if __name__ == "__main__":
    main()
