#!/usr/bin/env python3
"""Prints a history of the queue workload with only one partition, and the faults of the whole run.

Usage: keep_partition.py HISTORY PARTITION | zstd -19 >NAME.jsonl.zst
"""

import json
import sys
from typing import Any

# A history is rejected without the first six.
GENERAL = (
    "header", "system", "promise", "run-config", "record-check", "producer",
    "reported-config", "closing", "decision",
)
FIRST_PROCESS = 1_000_000


def own_steps(steps: list[Any], partition: str) -> list[Any]:
    """Returns the sends to the partition, and the records that were polled from it."""
    sends = [it for it in steps if it[0] == "send" and it[1] == partition]
    polls = [it[1] for it in steps if it[0] == "poll" and it[1:] and partition in it[1]]
    return sends + [["poll", {partition: it[partition]}] for it in polls]


def reduce(events: list[dict[str, Any]], partition: str) -> list[dict[str, Any]]:
    kept: list[dict[str, Any]] = []
    invoked: dict[int, dict[str, Any]] = {}
    for event in events:
        value, process = event["value"], event["process"]
        if event["f"] in ("send", "poll"):
            if event["type"] == "invoke":
                invoked[process] = event
            elif steps := own_steps(value or [], partition):
                # Without its assignments, the polls of one consumer would seem out of order.
                own = {"process": FIRST_PROCESS + event["index"]}
                kept += [{**invoked[process], **own}, {**event, **own, "value": steps}]
        elif process == "nemesis":
            kept += [event] if event["f"] != "step" else []
        elif process == "observer" and isinstance(value, dict):
            if changes := value.get("changes"):
                value["changes"] = [
                    it for it in changes if it.get("partition", {}).get("key", partition) == partition
                ]
            is_own = partition in (value.get("key"), value.get("partition"))
            if is_own or event["f"] in GENERAL or value.get("event") == "controller-election":
                kept.append(event)
    return sorted(kept, key=lambda it: int(it["index"]))


def main() -> None:
    path, partition = sys.argv[1:]
    with open(path, encoding="utf-8") as file:
        events = [json.loads(line) for line in file]
    for index, event in enumerate(reduce(events, partition)):
        print(json.dumps({**event, "index": index}, separators=(",", ":")))


if __name__ == "__main__":
    main()
