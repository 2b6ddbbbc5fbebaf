"""Measures the published claims and regenerates the tables in docs/data.

Claims that have a record for the current code are skipped, so the command resumes where it stopped.
It needs root and an otherwise idle host. Exits with 1 if a claim does not hold or could not run.
"""
import argparse
import fnmatch
import re
import sys
from pathlib import Path

import pages
import records
import selection
from claims import ROOT, Claim, all_claims
from records import Record
from runner import Runner, git, hardware, has_same_code

DATA = ROOT / "docs" / "data"
RECORDS = DATA / "records.jsonl"


def publish(claims: list[Claim], known: dict[str, Record]) -> None:
    records.write(RECORDS, [known[claim.name] for claim in claims if claim.name in known])
    for file, text in pages.render(claims, known).items():
        (DATA / file).write_text(text)


def measure(chosen: list[Claim], claims: list[Claim], known: dict[str, Record]) -> bool:
    if chosen and not has_same_code("HEAD"):
        sys.exit("commit your changes first, because each record names its commit")
    runner, commit, all_hold = Runner(is_release=True), git("rev-parse", "--short=8", "HEAD"), True
    for claim in chosen:
        result, seconds = runner.run(claim)
        all_hold &= result is not None and (result.holds or claim.is_intermittent)
        if result:
            known[claim.name] = Record(
                claim=claim.name,
                command=f"highwater {claim.arguments}",
                commit=commit,
                hardware=hardware(),
                seconds=round(seconds),
                holds=result.holds,
                rows=result.rows,
                streak=selection.next_streak(known.get(claim.name), result.holds, result.runs),
                summary=result.summary,
            )
            publish(claims, known)
    return all_hold


def shard(text: str) -> tuple[int, int]:
    match = re.fullmatch(r"(\d+)/(\d+)", text)
    if not match or not 1 <= int(match[1]) <= int(match[2]):
        raise argparse.ArgumentTypeError("expected I/N with I from 1 to N, such as 2/8")
    return int(match[1]), int(match[2])


def main() -> int:
    parser = argparse.ArgumentParser(prog="just evidence", description=__doc__)
    parser.add_argument("patterns", nargs="*", metavar="CLAIM", help="such as 'findings/*'")
    parser.add_argument("--shard", type=shard, metavar="I/N", help="take every Nth claim")
    parser.add_argument(
        "--without-seeded-bugs", action="store_true", help="omit the claims that need their build"
    )
    scope = parser.add_mutually_exclusive_group()
    scope.add_argument("--again", action="store_true", help="also repeat current records")
    scope.add_argument("--missing", action="store_true", help="repeat no record, however old")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--list", action="store_true", help="print the commands that would run")
    mode.add_argument("--slice", type=int, metavar="SECONDS", help="run a sample, and store nothing")
    mode.add_argument(
        "--merge", type=Path, nargs="*", metavar="FILE",
        help="add the records.jsonl of any shards, and only regenerate the pages",
    )
    args = parser.parse_args()
    selects = args.patterns or args.shard or args.without_seeded_bugs or args.again or args.missing
    if args.merge is not None and selects:
        parser.error("--merge selects no claims")
    if args.slice is not None and (args.again or args.missing):
        parser.error("--slice always runs its claims")
    claims, known = all_claims(), {record.claim: record for record in records.read(RECORDS)}
    if args.merge is not None:
        for path in args.merge:
            if not path.is_file():
                parser.error(f"{path} is not a file")
        # Each shard's file also has the old records of the other shards' claims.
        new = [it for path in args.merge for it in records.read(path) if it != known.get(it.claim)]
        publish(claims, known | {record.claim: record for record in new})
        return 0
    names = [claim.name for claim in claims]
    for pattern in args.patterns:
        if not fnmatch.filter(names, pattern):
            parser.error(f"no claim matches {pattern}; see --list --again")
    matching = {name for it in args.patterns or ["*"] for name in fnmatch.filter(names, it)}
    if args.without_seeded_bugs:
        matching -= {it.name for it in claims if it.needs_seeded_bugs}
    chosen = selection.shard([it for it in claims if it.name in matching], *(args.shard or (1, 1)))
    if args.slice is not None:
        order = selection.slice_order(chosen, known, git("rev-parse", "HEAD"))
        return int(not Runner(is_release=False).check_slice(order, known, args.slice))
    if args.missing:
        chosen = [it for it in chosen if it.name not in known]
    elif not args.again:
        current = {it for it in {record.commit for record in known.values()} if has_same_code(it)}
        chosen = [it for it in chosen if it.name not in known or known[it.name].commit not in current]
    if args.list:
        print(*(f"{claim.name}: highwater {claim.arguments}" for claim in chosen), sep="\n")
        return 0
    return int(not measure(chosen, claims, known))


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("interrupted; the same command continues with the unfinished claims")
