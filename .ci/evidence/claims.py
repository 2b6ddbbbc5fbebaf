"""Every published claim: its command, its table, and how to read its output."""
import dataclasses
import functools
import random
import tomllib
from collections.abc import Callable
from pathlib import Path
from typing import Any

import results
from results import Output, Result

ROOT = Path(__file__).resolve().parents[2]
RANDOM_BUGS = 40
SEARCH_BUDGETS = {
    "highwater": "30m",
    "kafka:3.3.2": "45m",
    "kafka:3.7.0": "45m",
    "kafka:4.0.0": "45m",
    "kafka:4.4.0": "2h",
}


@dataclasses.dataclass(frozen=True)
class Claim:
    table: str
    subject: str
    # The arguments of `highwater`, which runs in the repository's root.
    arguments: str
    read: Callable[[Output], Result]
    # A shell command that runs first and is not timed.
    setup: str = ""
    can_gate: bool = False
    needs_seeded_bugs: bool = False

    @property
    def name(self) -> str:
        return f"{self.table}/{self.subject}"


def load(pattern: str) -> dict[str, Any]:
    return {path.stem: tomllib.loads(path.read_text()) for path in sorted(ROOT.glob(pattern))}


def scenario_claims() -> list[Claim]:
    claims, findings = [], (ROOT / "docs/findings.md").read_text()
    for stem, file in load("scenarios/*.toml").items():
        variants = {f"{stem}/{it['name']}": it for it in file.get("variant", [])} or {stem: {}}
        for name, variant in variants.items():
            expect = file.get("expect", {}) | variant.get("expect", {})
            kafka, highwater = (expect.get(it, "valid") for it in ("kafka", "highwater"))
            flags = " --seed 1" + (" --client java" if file.get("needs-java-client") else "")
            compare = f"compare --scenarios {name}{flags}"
            claims.append(Claim("comparison", name, compare, results.comparison))
            if "unsupported" in kafka:
                continue
            if "finalize-upgrade" in file["steps"]:
                flags += " --system kafka:4.0.0 --upgrade-to kafka"
            else:
                flags += " --system kafka"
            is_finding = "anomalies" in kafka and (highwater == "valid" or f"run {stem} " in findings)
            table, run = "findings" if is_finding else "scenarios", f"scenario run {name}{flags}"
            claims.append(Claim(table, name, run, results.scenario, can_gate=True))
    for stem in load("scenarios/track-record/*.toml"):
        run = f"track-record {stem} --runs 2 --seed 1"
        claims.append(Claim("track-record", stem, run, results.track_record, can_gate=True))
    return claims


def seeded_bug_claims() -> list[Claim]:
    files = load("crates/seeded-bugs/bugs/*.toml").values()
    bugs = [bug for file in files for bug in file["bug"] if "unobservable" not in bug]
    drawn = ",".join(random.Random(1).sample(sorted(bug["name"] for bug in bugs), RANDOM_BUGS))
    run = f"prove --random --budget 60s --jobs 5 --seed 1 --bugs {drawn}"
    claims = [Claim("detection", "random", run, results.random_detection, needs_seeded_bugs=True)]
    for name in (bug["name"] for bug in bugs if bug.get("scenarios")):
        run, read = f"prove --bugs {name} --seed 1", results.targeted_detection
        claims.append(Claim("seeded-bugs", name, run, read, can_gate=True, needs_seeded_bugs=True))
    return claims


def measurements() -> list[Claim]:
    bench = "bench --stock-jvm --warm-up auto --rounds 3"
    claims = [Claim("bench", "kafka", bench, results.bench)]
    for operations in (10**6, 10**7):
        path = "target/evidence/history.jsonl"
        example = "cargo run --release --package highwater-checkers --example generate_history"
        read = functools.partial(results.checker_speed, operations)
        setup = f"{example} {operations} 1 {path}"
        claims.append(Claim("checkers", str(operations), f"check {path}", read, setup))
    for system, budget in SEARCH_BUDGETS.items():
        run = f"hunt --system {system} --budget {budget} --seed 1 --known-issues builtin"
        claims.append(Claim("search", system, run, functools.partial(results.search, system)))
    return claims


def all_claims() -> list[Claim]:
    """Lists the long claims next to each other, so that they go to different shards."""
    return scenario_claims() + measurements() + seeded_bug_claims()
