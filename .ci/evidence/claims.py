"""Every published claim: its command, its table, and how to read its output."""
import dataclasses
import functools
import itertools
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
# The anomaly that each example must show, if any.
APPLICATIONS = {
    "postgres-sink/auto-commit": "missing-output",
    "postgres-sink/commit-after-insert": None,
    "kafka-streams/at-least-once": None,
    "kafka-streams/overclaimed": "duplicate-output",
    "kafka-streams/exactly-once": None,
    "mirror-maker/app": None,
}
# Whether each release may reorder records when it retries without idempotence.
SARAMA_REORDERS = {"v1.50.3": True, "v1.60.0": False}
SEEDS = (1, 2, 3)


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
            needs_java = any(it.get("needs-java-client") for it in (file, variant))
            flags = " --seed 1" + (" --client java" if needs_java else "")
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


def application_claims() -> list[Claim]:
    claims = []
    for (name, anomaly), seed in itertools.product(APPLICATIONS.items(), SEEDS):
        run = f"test --app examples/apps/{name}.toml --nemesis-script @examples/apps/faults.txt"
        run += f" --time-limit 45s --rate 100 --seed {seed}"
        read = functools.partial(results.application, name, anomaly)
        setup = "drivers/check" if name.startswith("postgres") else ""
        claims.append(Claim("applications", f"{name}-{seed}", run, read, setup))
    for (version, reorders), seed in itertools.product(SARAMA_REORDERS.items(), SEEDS):
        work = "target/evidence/sarama"
        run = f"test --client exec:{work}/sarama --idempotence false --retries 10 --linger 0ms"
        run += " --allow duplicate --consumers 1 --time-limit 8s"
        run += f" --nemesis-script @drivers/sarama/retries.txt --seed {seed}"
        setup = f"rm -rf {work}; cp -R drivers/sarama drivers/go-protocol target/evidence"
        setup += f" && go -C {work} get github.com/IBM/sarama@{version} && go -C {work} build"
        read = functools.partial(results.reordering, version, reorders)
        claims.append(Claim("sarama", f"{version}-{seed}", run, read, setup))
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
    return scenario_claims() + application_claims() + measurements() + seeded_bug_claims()
