"""Renders the records as the Markdown pages in docs/data."""
import dataclasses
import re

from claims import Claim
from records import Record, Row


@dataclasses.dataclass(frozen=True)
class Table:
    name: str
    title: str
    about: str
    columns: str
    # The rows that are shown first, by their leading cells, and the words that replace those cells.
    highlights: dict[tuple[str, ...], str] = dataclasses.field(default_factory=dict)


BENCH_HIGHLIGHTS: dict[tuple[str, ...], str] = {
    ("start", "cold", "`cold_start_ms`"): "Time from the start to the first write, ms",
    ("memory", "after produce", "`pss_sum_mib`"): "Memory (PSS) of three brokers after writes, MiB",
    ("produce", "1KiB", "`throughput_mb_per_s`"): "Produce throughput with 1 KiB records, MB/s",
    ("consume", "1KiB", "`throughput_mb_per_s`"): "Consume throughput with 1 KiB records, MB/s",
    ("latency", "500/s", "`ack_p99_ms`"): "99th percentile of send latency at 500 records/s, ms",
    ("failover", "leader", "`time_to_ok_ms`"): "Time from a leader's crash to the next write, ms",
}
PAGES = {
    "proof.md": [
        Table(
            "detection",
            "Detection of seeded bugs",
            "Generated runs, without scenarios, on a random sample of the seeded "
            "bugs. The measurement is **not blind**: the rig was developed with these bugs in view.",
            "bug|first anomalies|after|completed runs|control",
        ),
        Table(
            "seeded-bugs",
            "Seeded bugs with a scenario",
            "Each bug runs with the scenarios written for it, so this is a regression test and not "
            "a detection rate.",
            "bug|defect|first anomalies|control",
        ),
    ],
    "track-record.md": [
        Table(
            "track-record",
            "Fixed Kafka bugs",
            "Each scenario runs once on an affected release and once on a release with the fix.",
            "bug|defect|affected|fixed|anomaly|reproduced|valid with the fix|caught by",
        )
    ],
    "findings.md": [
        Table(
            "findings",
            "Reproduction of the findings",
            "One run of each command that shows a [finding](../findings.md). Two findings depend "
            "on a race and do not appear in every run, so they have three runs, with seeds 1 to 3. "
            "`disk-full-at-start` runs from a copy that expects the loss.",
            "scenario|expected|result",
        ),
        Table(
            "variations",
            "Controls, workarounds and default timeouts",
            "One run of each [variation](../../.ci/evidence/variations.toml) of a scenario that "
            "loses writes. A control lacks the trigger, and a workaround that removes the trigger "
            "is also a control. `python3 .ci/evidence/variations.py NAME` prints the scenario.",
            "variation|scenario|kind|change|expected|result",
        ),
    ],
    "comparison.md": [
        Table(
            "responses",
            "Responses of the in-repo broker and Kafka",
            "Every field of every response to the same [generated lanes]"
            "(../comparison.md#responses), before and after a restart.",
            "API|behavior|versions of the in-repo broker|of Kafka|responses|differences",
        ),
        Table(
            "bench",
            "Speed",
            "Medians and ranges of three rounds in one run. The ratio is that of the in-repo "
            "broker to Kafka. See the [method](../comparison.md#benchmarks).",
            "measure|case|metric|in-repo broker|Kafka|ratio",
            highlights=BENCH_HIGHLIGHTS,
        ),
    ],
    "applications.md": [
        Table(
            "applications",
            "The example applications",
            "Three runs of each [example](../../examples/apps/) on the in-repo broker, with seeds "
            "1 to 3.",
            "example|guarantee|verdict|ids|lost|repeated|failover",
        ),
    ],
    "speed.md": [
        Table(
            "checkers",
            "Speed of the checkers",
            "One check of a generated valid history in the page cache.",
            "operations|time|peak memory",
        )
    ],
}


def line(cells: Row) -> str:
    return "| " + " | ".join(" ".join(it.replace("|", "\\|").split()) for it in cells) + " |"


def command(subject: str, record: Record) -> str:
    """Returns a form of the command that the rows of a table can share."""
    program, *arguments = record.command.split(" ")
    shared = {subject: "NAME", f"target/evidence/{subject}.toml": "NAME.toml"}
    words = [program, *(shared.get(word, word) for word in arguments)]
    if seeded := re.fullmatch(r"(.*)-(\d)", subject):
        name, seed = seeded.groups()
        if words[-2:] == ["--seed", seed] and subject not in arguments:
            return " ".join([*words[:-1], "N"]).replace(name, "NAME")
    return " ".join(words)


def section(table: Table, claims: list[Claim], records: dict[str, Record]) -> list[str]:
    claims = [claim for claim in claims if claim.table == table.name]
    sources: list[Row] = []
    rows, blocks = [], [table.about]
    for claim in claims:
        if record := records.get(claim.name):
            shown = command(claim.subject, record) if len(claims) > 1 else record.command
            source = [f"`{shown}`", f"`{record.commit}`", record.hardware]
            if source not in sources:
                sources.append(source)
            rows += [[*row, str(sources.index(source) + 1)] for row in record.rows]
            blocks += [record.summary] if record.summary else []
    if rows and table.highlights:
        blocks += [highlights(table, rows), "The full results use the metric names of `bench.json`."]
    if rows:
        numbered = [[str(number), *source] for number, source in enumerate(sources, 1)]
        blocks.append(markdown([*table.columns.split("|"), "source"], rows))
        blocks.append(markdown(["source", "command", "commit", "hardware"], numbered))
    if missing := [f"`{claim.subject}`" for claim in claims if claim.name not in records]:
        blocks.append(f"Not measured: {', '.join(missing)}.")
    return blocks


def highlights(table: Table, rows: list[Row]) -> str:
    width = len(next(iter(table.highlights)))
    values = {tuple(row[:width]): row[width:-1] for row in rows}
    chosen = [[words, *values[key]] for key, words in table.highlights.items() if key in values]
    return markdown(["metric", *table.columns.split("|")[width:]], chosen)


def markdown(columns: Row, rows: list[Row]) -> str:
    return "\n".join([line(columns), "|" + "---|" * len(columns), *map(line, rows)])


def render(claims: list[Claim], records: dict[str, Record]) -> dict[str, str]:
    pages = {}
    for file, tables in PAGES.items():
        blocks = ["<!-- Generated by `just evidence`. Do not edit. -->"]
        for number, table in enumerate(tables):
            blocks += [f"{'##' if number else '#'} {table.title}", *section(table, claims, records)]
        pages[file] = "\n\n".join(blocks) + "\n"
    return pages
