"""Finds the files that a change touches, and the steps of CI that they need.

A wrong decision must cost time and never skip a check, so a change without a known base selects
everything.
"""
import os
import subprocess
import tempfile
from pathlib import Path, PurePosixPath

# A clean clone does not record which commits are new, and a push can have many.
RECENT_HOURS = 4
# The seeded bugs are edits of these crates' sources.
SEEDED_DIRECTORIES = ("crates/broker", "crates/replication", "crates/seeded-bugs")


class NoSuchBase(Exception):
    """The requested base is not a commit that shares history with HEAD."""


def git(root: Path, *arguments: str) -> str:
    """Returns the command's output, which is empty if the revision does not exist."""
    result = subprocess.run(["git", *arguments], cwd=root, capture_output=True, text=True, check=False)
    return result.stdout.strip() if result.returncode == 0 else ""


def working_tree(root: Path) -> str:
    """Stores the working tree, with its untracked files, as a tree object. Leaves the index alone."""
    with tempfile.TemporaryDirectory() as directory:
        env = os.environ | {"GIT_INDEX_FILE": f"{directory}/index"}
        for command in (["read-tree", "HEAD"], ["add", "--all"]):
            subprocess.run(["git", *command], cwd=root, env=env, check=True)
        return subprocess.check_output(["git", "write-tree"], cwd=root, env=env, text=True).strip()


def files_between(root: Path, base: str | None, tree: str) -> list[str]:
    """Returns the changed, added and deleted files, or all files if there is no base."""
    command = ["diff-tree", "--no-renames", base, tree] if base else ["ls-tree", tree]
    command[1:1] = ["-r", "-z", "--name-only"]
    return sorted(set(subprocess.check_output(["git", *command], cwd=root, text=True).split("\0")) - {""})


def passed_tree(root: Path, file: Path) -> str | None:
    """Returns the last tree that passed, unless Git has pruned it."""
    tree = file.read_text().strip() if file.exists() else ""
    return tree if git(root, "cat-file", "-t", "--end-of-options", tree) == "tree" else None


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
    if start and files_between(root, start, working_tree(root)):
        return start
    before = int(git(root, "log", "-1", "--format=%ct")) - RECENT_HOURS * 3600
    return git(root, "rev-list", "-1", "--first-parent", f"--min-age={before}", "HEAD") or None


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
