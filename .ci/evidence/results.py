"""Converts the output of each command to table rows, and decides whether its claim holds."""
import collections
import dataclasses
import json
import statistics
from typing import Any

from records import Row


class NoResult(Exception):
    """The command tested nothing, so it neither confirms nor contradicts its claim."""


@dataclasses.dataclass(frozen=True)
class Output:
    text: str
    exit_code: int
    seconds: float
    peak_mib: float

    def json(self) -> Any:
        return json.loads(self.text)


@dataclasses.dataclass(frozen=True)
class Result:
    holds: bool
    rows: list[Row]
    # The number of runs that reproduced the claim.
    runs: int = 1
    summary: str = ""


def names(items: list[str]) -> str:
    return ", ".join(f"`{item}`" for item in items)


def control(line: Any) -> str:
    if not line["control"]:
        return ""
    return "valid" if line["control"]["clean"] else line["control"]["found"]


def is_detected(line: Any) -> bool:
    """An anomaly counts only if it is not a known issue, and the plan is valid without the bug."""
    return bool(line["caught"]) and not line.get("known_as") and control(line) == "valid"


def random_detection(output: Output) -> Result:
    lines = output.json()["lines"]
    rows, completed = [], []
    for line in lines:
        caught = line["caught"]
        completed.append(sum(not it["found"].startswith("no verdict") for it in line["tries"]))
        found = names(caught["anomalies"][:3]) if caught else "missed"
        time = f"{caught['after_ms'] / 1000:.0f} s" if caught else ""
        rows.append([f"`{line['bug']}`", found, time, str(completed[-1]), control(line)])
    detected = [line["caught"]["after_ms"] / 1000 for line in lines if is_detected(line)]
    doubtful = sum(bool(line["caught"]) for line in lines) - len(detected)
    summary = f"**{len(detected)} of {len(lines)}** bugs were detected"
    if detected:
        summary += f", in a median of {statistics.median(detected):.0f} s"
    if doubtful:
        summary += f". Another {doubtful} gave an anomaly, but their control run was not valid"
    summary += f". A bug had {statistics.mean(completed):.1f} completed runs on average."
    return Result(not any(line["cut_short"] for line in lines), rows, summary=summary)


def targeted_detection(output: Output) -> Result:
    (line,) = output.json()["lines"]
    found = names(line["caught"]["anomalies"][:3]) if line["caught"] else "missed"
    return Result(is_detected(line), [[f"`{line['bug']}`", line["mistake"], found, control(line)]])


def track_record(output: Output) -> Result:
    (bug,) = output.json()
    releases = [bug["affected"], bug["fixed"]]
    if all(it["missing_prerequisite"] == len(it["runs"]) for it in releases):
        raise NoResult("this host lacks a prerequisite of the scenario")
    rates = [f"{it['as_expected']} of {len(it['runs'])}" for it in releases]
    checker = "a general checker" if bug["by_general_checker"] else "the scenario's `expect`"
    row = [bug["bug"], bug["title"], *(it["version"] for it in releases), names([bug["anomaly"]])]
    row += [*rates, checker if bug["affected"]["as_expected"] else "nothing"]
    holds = all(it["as_expected"] == len(it["runs"]) > 0 for it in releases)
    return Result(holds, [row], runs=len(bug["affected"]["runs"]))


def scenario(output: Output) -> Result:
    (line,) = output.json()
    expected = line["expected"]
    holds = line["outcome"] == "as-expected"
    found = "as expected" if holds else "; ".join(line["outcome"].values())
    anomalies = expected if expected == "valid" else names(expected["anomalies"])
    return Result(holds, [[f"`{line['scenario']}`", anomalies, found]])


def variation(name: str, entry: Any, output: Output) -> Result:
    result = scenario(output)
    cells = [f"`{name}`", f"`{entry['scenario']}`", entry["kind"], entry.get("change", "")]
    return Result(result.holds, [cells + result.rows[0][1:]])


def responses(output: Output) -> Result:
    report = output.json()
    (lanes,) = report["responses"]

    def versions(api: Any) -> list[str]:
        return [" to ".join(map(str, dict.fromkeys(it))) if it else "none" for it in api["versions"]]

    def describe(group: Any) -> str:
        one, other = group["values"]
        state = "" if group["outcome"] == "different" else f", {group['outcome']}"
        return group["deliberate"] or (
            f"`{group['field']}` is `{one}`, then `{other}` (lanes: {len(group['lanes'])}{state})."
        )

    def differences(api: str) -> str:
        return " ".join(dict.fromkeys(describe(it) for it in lanes["groups"] if it["api"] == api))

    def listed(outcome: str | None) -> str:
        unsent = [it for it in lanes["apis"] if not it["responses"]]
        return ", ".join(it["name"] for it in unsent if it["outcome"] == outcome) or "none"

    sent = [api for api in lanes["apis"] if api["responses"]]
    rows = [
        [api["name"], api["outcome"], *versions(api), f"{api['responses']:,}", differences(api["name"])]
        for api in sent
    ]
    for name in sorted({it["api"] for it in lanes["groups"]} - {api["name"] for api in sent}):
        outcome = next(it["outcome"] for it in lanes["groups"] if it["api"] == name)
        rows.append([name, outcome, "", "", "", differences(name)])
    counts = collections.Counter(group["outcome"] for group in lanes["groups"])
    summary = (
        f"{lanes['lanes']:,} lanes, with {sum(api['responses'] for api in sent):,} responses in "
        f"{lanes['compared_steps']:,} of {lanes['steps']:,} steps. Groups of differences: "
        f"{counts['different']} unexplained, {counts['undecided']} undecided, "
        f"{counts['deliberate']} deliberate, {counts['unsupported']} unsupported.\n\n"
        f"APIs that a system lacks: {listed('unsupported')}.\n\n"
        f"APIs that both have, but no lane sends: {listed(None)}."
    )
    failing = {"incomplete", "undecided", "different"}
    outcomes = {*counts.elements(), *(it["outcome"] for it in report["scenarios"])}
    return Result(outcomes.isdisjoint(failing), rows, summary=summary)


VERDICTS = {True: "VALID", False: "INVALID", "unknown": "UNKNOWN"}


def violations(verdict: Any) -> list[str]:
    return [anomaly for anomaly, it in verdict["anomalies"].items() if it["valid"] is False]


def application(name: str, anomaly: str | None, output: Output) -> Result:
    verdict = output.json()
    found = violations(verdict)
    ledger = verdict["ledger"]["application"]
    lost = sum(ledger[f"lost_by_{who}"] for who in ("application", "cluster", "either"))
    row = [f"`{name}`", ledger["guarantee"], f"{VERDICTS[verdict['valid']]} {names(found)}"]
    row += [str(count) for count in (ledger["ids"], lost, ledger["repeated"])]
    if failover := ledger.get("failover"):
        tail = f"{ledger['unmirrored']} records in {failover['lost_ms']} ms not mirrored"
        row.append(f"{tail}; translated offsets skip {failover['skipped']}")
    else:
        row.append("")
    return Result(found == [anomaly] if anomaly else verdict["valid"] is True, [row])


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def bench(output: Output) -> Result:
    rows = []
    for line in output.json()["summary"]:
        spreads = [system["spread"] for system in line["systems"]]
        cells = [
            f"{number(it['median'])} ({number(it['min'])} to {number(it['max'])})" if it else "failed"
            for it in spreads
        ]
        has_ratio = all(spreads) and spreads[1]["median"] > 0
        ratio = number(spreads[0]["median"] / spreads[1]["median"]) if has_ratio else ""
        rows.append([line["measure"], line["case"], f"`{line['metric']}`", *cells, ratio])
    return Result(output.exit_code == 0, rows)


def checker_speed(operations: int, output: Output) -> Result:
    row = [f"{operations:,}", f"{output.seconds:.1f} s", f"{output.peak_mib:.0f} MiB"]
    return Result(output.exit_code == 0, [row])
