"""Every published claim: its command, its table, and how to read its output."""
import dataclasses
import functools
import itertools
import tomllib
from collections.abc import Callable
from pathlib import Path
from typing import Any

from variations import VARIATIONS

import results
from results import Output, Result

ROOT = Path(__file__).resolve().parents[2]
# A random sample of the seeded bugs. It is fixed, so that rates are comparable between releases.
SAMPLED_BUGS = """
    epoch-at-end-stays commit-replaces-topic no-dedup elections-end-early t4-partitions-replaced
    shutdown-outlives-restart start-takes-its-segment r36-no-eligibility late-write-acknowledged
    dedup-lost-on-failover t13-index-stops-early assigned-replicas-sorted r8-no-second-clause
    retention-total-stays ack-before-replication settings-wait-for-topic offsets-outlive-topic
    member-ids-by-count deleted-group-keeps-offsets protocol-of-most batch-before-start-refused
    append-time-since-start asking-makes-topic value-corrupted added-partitions-overlap
    r4-no-epoch-clause leaderless-left-out retention-bytes-at-most unanswered-leader-still-leads
    log-start-not-written segment-age-from-last metadata-log-gap r2-no-fenced-check
    metadata-length-in-chars left-before-sync snapshot-lacks-producer-ids only-first-may-exceed
    resent-gets-newest-offset delete-retention-as-time heartbeat-ignores-instance
"""
# The anomaly that each example must show, if any.
APPLICATIONS = {
    "postgres-sink/auto-commit": "missing-output",
    "postgres-sink/commit-after-insert": None,
    "kafka-streams/at-least-once": None,
    "kafka-streams/overclaimed": "duplicate-output",
    "kafka-streams/exactly-once": None,
    "mirror-maker/app": None,
}
SEEDS = (1, 2, 3)
# The `source` of a scenario that shows a finding.
FINDINGS = "docs/findings.md"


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
    # It takes far longer than a slice of CI.
    is_long: bool = False
    # It depends on a race, so a run that does not show it is recorded but is no failure.
    is_intermittent: bool = False

    @property
    def name(self) -> str:
        return f"{self.table}/{self.subject}"


def load(pattern: str) -> dict[str, Any]:
    return {path.stem: tomllib.loads(path.read_text()) for path in sorted(ROOT.glob(pattern))}


def scenario_claims() -> list[Claim]:
    """Reads the files instead of `scenario list`, so that the pages can be written without a build."""
    claims = []
    for stem, file in load("scenarios/*.toml").items():
        variants = {f"{stem}/{it['name']}": it for it in file.get("variant", [])} or {stem: {}}
        for name, variant in variants.items():
            expect = file.get("expect", {}) | variant.get("expect", {})
            needs_java = any(it.get("needs-java-client") for it in (file, variant))
            flags = " --seed 1" + (" --client java" if needs_java else "")
            if FINDINGS in file.get("source", []) and "anomalies" in expect.get("kafka", {}):
                run = f"scenario run {name}{flags} --system kafka"
                claims.append(Claim("findings", name, run, results.scenario, can_gate=True))
    for stem in load("scenarios/track-record/*.toml"):
        run = f"track-record {stem} --runs 1 --seed 1"
        claims.append(Claim("track-record", stem, run, results.track_record, can_gate=True))
    return claims


def timing_dependent_findings() -> list[Claim]:
    """Returns the findings that the scenario library cannot expect on every host or in every run."""
    claims = []
    for stem, file in load("docs/examples/*.toml").items():
        if FINDINGS in file.get("source", []):
            run = f"scenario run docs/examples/{stem}.toml --seed 1 --system kafka"
            claims.append(Claim("findings", stem, run, results.scenario))
    disk = "disk-full-at-start"
    path = f"target/evidence/{disk}.toml"
    expect = 'kafka = { anomalies = ["lost-write"], causes = ["recovery.truncated-after-io-error"] }'
    copy = f"sed 's/^kafka.unsupported.*/{expect}/' scenarios/{disk}.toml > {path}"
    for seed in SEEDS:
        run = f"scenario run {path} --system kafka --seed {seed}"
        name = f"{disk}-{seed}"
        claims.append(Claim("findings", name, run, results.scenario, copy, is_intermittent=True))
    return claims


def variation_claims() -> list[Claim]:
    claims = []
    for name, variation in VARIATIONS.items():
        path = f"target/evidence/{name}.toml"
        flags = " --stock-timeouts" if variation["kind"] == "default timeouts" else ""
        flags += f" {variation['flags']}" if "flags" in variation else ""
        run = f"scenario run {path} --system kafka --seed 1{flags}"
        read = functools.partial(results.variation, name, variation)
        setup = f"python3 -B .ci/evidence/variations.py {name} > {path}"
        claims.append(Claim("variations", name, run, read, setup))
    return claims


def seeded_bug_claims() -> list[Claim]:
    files = load("crates/seeded-bugs/bugs/*.toml").values()
    bugs = [bug for file in files for bug in file["bug"] if "unobservable" not in bug]
    drawn = ",".join(SAMPLED_BUGS.split())
    # With more jobs, two cores complete few runs within the budget.
    run = f"prove --random --budget 60s --jobs 2 --seed 1 --bugs {drawn}"
    read = results.random_detection
    claims = [Claim("detection", "random", run, read, needs_seeded_bugs=True, is_long=True)]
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
    return claims


def measurements() -> list[Claim]:
    bench = "bench --stock-jvm --warm-up auto --rounds 3"
    claims = [Claim("bench", "kafka", bench, results.bench, is_long=True)]
    compare = "compare --scenarios --rounds 10 --seed 1 --systems highwater,kafka"
    claims.append(Claim("responses", "lanes", compare, results.responses, is_long=True))
    for operations in (10**6, 10**7):
        path = "target/evidence/history.jsonl"
        example = "cargo run --release --package highwater-tools --example generate_history"
        read = functools.partial(results.checker_speed, operations)
        # Otherwise the kernel writes the file back during the measurement.
        setup = f"{example} {operations} 1 {path} && sync"
        claims.append(Claim("checkers", str(operations), f"check {path}", read, setup))
    return claims


def all_claims() -> list[Claim]:
    """Lists the long claims next to each other, so that they go to different shards."""
    scenarios = scenario_claims() + timing_dependent_findings() + variation_claims()
    return scenarios + application_claims() + measurements() + seeded_bug_claims()
