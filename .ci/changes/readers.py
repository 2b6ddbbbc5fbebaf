"""Selects the test binaries that read a changed file.

The compiler lists the sources and the embedded files of each unit that it builds. A file of a library
selects the tests of its package and of all dependents, and a file of a test binary only that. What
tests open at run time is in `OPENED`, or else in their own package. A page that none of these has is
read only by tidy, which always runs. Any other file selects everything.
"""
import json
import re
import subprocess
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from scope import SEEDED_DIRECTORIES, is_in

# The pages, and the files of other packages, that the tests in a source file open at run time.
OPENED = {
    "checkers/tests/mutations/main.rs": ("nemesis/src/faults/mod.rs", "workloads/src/registry.rs"),
    "crates/campaign/src/known/tests.rs": ("docs/findings", "docs/findings.md"),
    "crates/rig/src/plan/options/config_file/tests/mod.rs": ("docs/examples/configs",),
    "crates/rig/src/systems/directory/tests.rs": ("examples/systems",),
    "crates/seeded-bugs/src/generate.rs": SEEDED_DIRECTORIES,
    "src/cli/reference/mod.rs": ("docs/reference",),
    "tests/e2e/librdkafka/stored.rs": ("crates/broker/tests/stored",),
    "tests/offline/stored_runs/explanations.rs": ("crates/diagnosis/tests/causes", "crates/campaign/src/known/recorded"),
    "workloads/src/lanes/share/generator.rs": ("docs/reference/lanes.md",),
    "workloads/src/lanes/tests.rs": ("crates/replication/src/metadata/settings.rs", "docs/reference/lanes.md"),
}
# Each binary of the root package can open these, whichever also embeds them.
ROOT_DATA = ("docs/examples", "examples", "tests/stored")
# Like pages, these matter only to tidy and to the steps that always run.
UNTESTED = (".ci", ".github", "docs/data", "justfile", "tools")
PAGE_SUFFIXES = (".md", ".png", ".svg")
ROOT_PACKAGE = "highwater"
# Its dependencies affect only features, so it passes no change of theirs on.
FEATURES_PACKAGE = "highwater-build-features"
# It lists what the others have skipped, and so runs after them.
SUMMARY_PACKAGE = "workspace-summary"


@dataclass(frozen=True)
class Package:
    name: str
    # Relative to the workspace's root, and `.` for the root package.
    directory: str
    dependencies: frozenset[str]


@dataclass(frozen=True)
class Unit:
    package: str
    # The flag of `cargo test` that runs it. Empty for a library, a program or a build script.
    flag: str
    files: frozenset[str]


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


def listed_files(root: Path, dep_info: str) -> frozenset[str]:
    """Returns the repository's files in a Makefile rule of the compiler, with their links resolved."""
    words = re.split(r"(?<!\\) ", dep_info.splitlines()[0].split(": ", 1)[1])
    paths = ((root / word.replace("\\ ", " ")).resolve() for word in words)
    return frozenset(str(it.relative_to(root)) for it in paths if it.is_relative_to(root))


def built_units(root: Path, messages: Iterable[str], packages: list[Package]) -> list[Unit]:
    """Reads the JSON messages of `cargo test --no-run`."""
    names = {root / it.directory / "Cargo.toml": it.name for it in packages}
    units = []
    for message in map(json.loads, messages):
        name = message["reason"] == "compiler-artifact" and names.get(Path(message["manifest_path"]))
        if not name:
            continue
        target, output = message["target"], Path(message["filenames"][0])
        flag = {"test": f"--test {target['name']}", "lib": "--lib" if message["profile"]["test"] else ""}
        if target["kind"][0] in flag:
            stem = output.stem.removeprefix("lib") if output.suffix else output.name
            files = listed_files(root, output.with_name(f"{stem}.d").read_text())
            units.append(Unit(name, flag[target["kind"][0]], files))
        else:
            units.append(Unit(name, "", frozenset([str(Path(target["src_path"]).relative_to(root))])))
    return units


def with_dependents(names: set[str], packages: list[Package]) -> set[str]:
    users = [it for it in packages if it.name != FEATURES_PACKAGE]
    while more := {it.name for it in users if it.dependencies & names} - names:
        names = names | more
    return names


def affected_packages(file: str, units: list[Unit], packages: list[Package]) -> set[str]:
    """Returns the packages of which every test can depend on `file`."""
    everything = {it.name for it in packages}
    # Profiles and features apply to the whole workspace.
    if Path(file).name == "Cargo.toml":
        return everything
    compiled = [it for it in units if file in it.files]
    affected = with_dependents({it.package for it in compiled if not it.flag}, packages)
    if file.endswith(PAGE_SUFFIXES) or is_in(file, UNTESTED) or (compiled and file.endswith(".rs")):
        return affected
    owners = {it.name for it in packages if it.directory != "." and is_in(file, (it.directory,))}
    owners |= {ROOT_PACKAGE} if is_in(file, (*ROOT_DATA, "src", "tests")) else set()
    return affected | owners or everything


def selected_tests(files: list[str], units: list[Unit], packages: list[Package]) -> dict[str, list[str]]:
    """Returns the flags of `cargo test` for each package."""
    affected = set().union(*(affected_packages(file, units, packages) for file in files))
    opening = {source for source, paths in OPENED.items() if any(is_in(it, paths) for it in files)}
    changed = opening.union(files)
    selected: dict[str, list[str]] = {}
    for unit in sorted(units, key=lambda it: (it.package, it.flag)):
        is_read = unit.package in affected or unit.files & changed or unit.flag == "--test tidy"
        if unit.flag and is_read and unit.package != SUMMARY_PACKAGE:
            selected.setdefault(unit.package, []).append(unit.flag)
    return selected
