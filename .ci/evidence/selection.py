"""Chooses the claims of a shard, and of the slice that CI checks.

The slice orders the gates by a hash of the commit and the claim, so each commit starts elsewhere
and every gate has the same chance to come first. All claims of a slice use the build of the first,
because a second build would consume the budget.
"""
import hashlib

from claims import Claim
from records import Record

# A claim that reproduces only sometimes must not fail CI.
MIN_STREAK = 2


def shard(claims: list[Claim], number: int, count: int) -> list[Claim]:
    return claims[number - 1 :: count]


def slice_order(claims: list[Claim], records: dict[str, Record], commit: str) -> list[Claim]:
    gates = [
        claim
        for claim in claims
        if claim.can_gate and claim.name in records and records[claim.name].streak >= MIN_STREAK
    ]
    gates.sort(key=lambda claim: hashlib.sha256(f"{commit} {claim.name}".encode()).digest())
    return [claim for claim in gates if claim.needs_seeded_bugs == gates[0].needs_seeded_bugs]


def next_streak(previous: Record | None, holds: bool, runs: int) -> int:
    return (previous.streak if previous else 0) + runs if holds else 0
