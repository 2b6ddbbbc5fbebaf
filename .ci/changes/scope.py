"""Finds the files that a change touches, and the checks that they need.

A wrong decision must cost time and never skip a check, so a file that belongs to no crate selects
all crates, and a change without a known base selects everything.
"""
import json
import subprocess
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

# A clean clone does not record which commits are new, and a push can have many.
RECENT_HOURS = 4
# Nothing but the root package reads these directories.
ROOT_DIRECTORIES = ("src", "tests/e2e")
# The seeded bugs are edits of these crates' sources.
SEEDED_DIRECTORIES = ("crates/broker", "crates/replication", "crates/seeded-bugs")
SEEDED_PACKAGE = "highwater-seeded-bugs"
# Its dependencies affect only features, so it passes no change of theirs on.
FEATURES_PACKAGE = "highwater-build-features"


class NoSuchBase(Exception):
    """The requested base is not a commit that shares history with HEAD."""


@dataclass(frozen=True)
class Package:
    name: str
    # Relative to the workspace's root, and `.` for the root package.
    directory: str
    dependencies: frozenset[str]


def git(root: Path, *arguments: str) -> str:
    """Returns the command's output, which is empty if the revision does not exist."""
    result = subprocess.run(["git", *arguments], cwd=root, capture_output=True, text=True)
    return result.stdout.strip() if result.returncode == 0 else ""


def files_since(root: Path, base: str | None) -> list[str]:
    """Returns the changed, deleted and untracked files, or all files if there is no base."""
    tracked = ["diff", "--name-only", "--no-renames", "-z", base, "--"] if base else ["ls-files", "-z"]
    commands = [tracked, ["ls-files", "--others", "--exclude-standard", "-z"]]
    output = "".join(subprocess.check_output(["git", *it], cwd=root, text=True) for it in commands)
    return sorted(set(output.split("\0")) - {""})


def find_base(root: Path, requested: str) -> str | None:
    """Returns the commit before the change, or None if the history does not reach back to one."""
    if requested:
        if base := git(root, "merge-base", "--end-of-options", requested, "HEAD"):
            return base
        raise NoSuchBase(requested)
    # Without a remote, the work began where the checkout did.
    oldest = git(root, "rev-list", "--walk-reflogs", "HEAD").split()[-1:]
    starts = (git(root, "merge-base", it, "HEAD") for it in ["origin/HEAD", "origin/main", *oldest])
    start = next(filter(None, starts), None)
    if start and files_since(root, start):
        return start
    before = int(git(root, "log", "-1", "--format=%ct")) - RECENT_HOURS * 3600
    return git(root, "rev-list", "-1", "--first-parent", f"--min-age={before}", "HEAD") or None


def workspace(root: Path) -> list[Package]:
    command = ["cargo", "metadata", "--no-deps", "--format-version", "1"]
    return [
        Package(
            package["name"],
            str(Path(package["manifest_path"]).parent.relative_to(root)),
            frozenset(it["name"] for it in package["dependencies"] if "path" in it),
        )
        for package in json.loads(subprocess.check_output(command, cwd=root))["packages"]
    ]


def is_in(file: str, directories: tuple[str, ...]) -> bool:
    return any(PurePosixPath(file).is_relative_to(it) for it in directories)


def changes_build(files: list[str]) -> bool:
    """Returns true if the files can change what the build needs from the host."""
    names = {PurePosixPath(file).name for file in files}
    return bool(names & {"Cargo.toml", "Cargo.lock"}) or any(is_in(it, (".cargo",)) for it in files)


def changes_seeded_bugs(files: list[str]) -> bool:
    return any(is_in(file, SEEDED_DIRECTORIES) and not file.endswith(".md") for file in files)


def changed_scenarios(files: list[str]) -> list[str]:
    paths = map(PurePosixPath, files)
    return [it.stem for it in paths if str(it.parent) == "scenarios" and it.suffix == ".toml"]


def affected_packages(files: list[str], packages: list[Package]) -> list[str]:
    """Returns the packages that own one of the files, and all that depend on those."""
    own = {it.name: ROOT_DIRECTORIES if it.directory == "." else (it.directory,) for it in packages}
    affected: set[str] = set()
    for file in files:
        # Many crates embed or test the scenarios, the examples and the documentation.
        affected |= {name for name in own if is_in(file, own[name])} or own.keys()
    users = [it for it in packages if it.name != FEATURES_PACKAGE]
    while more := {it.name for it in users if it.dependencies & affected} - affected:
        affected |= more
    # Its tests apply the edits to the broker's sources.
    if any(is_in(file, SEEDED_DIRECTORIES) for file in files):
        affected.add(SEEDED_PACKAGE)
    return sorted(affected)
