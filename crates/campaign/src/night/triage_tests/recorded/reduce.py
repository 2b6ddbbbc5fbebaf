#!/usr/bin/env python3
"""Prints a default run's history with only the named lanes, and the faults of the whole run.

Usage: reduce.py HISTORY LANE... | zstd -19 >NAME.jsonl.zst
"""

import json
import sys
from typing import Any

GENERAL = ("system", "promise", "run-config", "recovery", "starved")


def is_kept(event: dict[str, Any], lanes: list[str]) -> bool:
    value = event["value"] if isinstance(event["value"], dict) else {}
    if event["f"] == "lane":
        return value["lane"] in lanes
    if event["process"] == "nemesis":
        return bool(event["f"] != "step")
    topic = str(value.get("key") or value.get("partition")).rpartition("-")[0]
    return event["f"] in GENERAL or topic.removeprefix("lane-") in lanes


def main() -> None:
    path, *lanes = sys.argv[1:]
    with open(path, encoding="utf-8") as file:
        kept = [event for event in map(json.loads, file) if is_kept(event, lanes)]
    for index, event in enumerate(kept):
        print(json.dumps({**event, "index": index}, separators=(",", ":")))


if __name__ == "__main__":
    main()
