"""The stored result of each claim, from which the pages in docs/data are generated."""
import dataclasses
import json
from collections.abc import Iterable
from pathlib import Path

Row = list[str]


@dataclasses.dataclass(frozen=True)
class Record:
    claim: str
    command: str
    commit: str
    hardware: str
    seconds: int
    holds: bool
    rows: list[Row]
    # The number of consecutive runs in which the claim held, including earlier measurements.
    streak: int
    summary: str = ""


def read(path: Path) -> list[Record]:
    lines = path.read_text().splitlines() if path.exists() else []
    return [Record(**json.loads(line)) for line in lines]


def write(path: Path, records: Iterable[Record]) -> None:
    """Replaces the file atomically, so that an interrupted command can be resumed."""
    ordered = sorted(records, key=lambda record: record.claim)
    partial = path.with_suffix(".partial")
    partial.write_text("".join(json.dumps(dataclasses.asdict(it)) + "\n" for it in ordered))
    partial.replace(path)
