#!/bin/sh
# Records the scenarios of the known issues on Kafka. Disk faults need root.
# Usage: record.sh HIGHWATER [NAME...]
set -eu
highwater=$(realpath "$1")
shift
wanted=" $* "
recorded=$(realpath "$(dirname "$0")")
examples=$recorded/../../../../../docs/examples
results=$(mktemp -d)
trap 'rm -rf "$results"' EXIT

is_wanted() { [ "$wanted" = "  " ] || [ "${wanted#* "$1" }" != "$wanted" ]; }

without_paths() { sed -e "s|$results/||g" -e "s|$HOME/||g"; }

# Stores a run without the bulky events that no diagnosis needs. The test renumbers the rest.
store() {
  kept=$(mktemp -d -p "$results")
  grep -Ev -e '"f":"(busy|follower-fetch)"' -e '"f":"probe".*"key":"(lane-|__)' \
    "$1/history.jsonl" | without_paths >"$kept/history.jsonl"
  # A crash is identified by its stack trace, at a line number that the history has.
  for log in $(cd "$1" && grep -lE "$fatal" n*/logs/stdout.log); do
    mkdir -p "$kept/$(dirname "$log")"
    awk -v fatal="$fatal" '$0 ~ fatal { last = NR + 200 } { print (NR <= last ? $0 : "") }' "$1/$log" |
      without_paths >"$kept/$log"
  done
  name=$(basename "$(dirname "$1")")
  tar --create --directory "$kept" --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner . |
    zstd -19 --quiet --force -o "$recorded/${name#scenario-}.tar.zst"
}
fatal='Encountered fatal fault|quorum controller fault|Exiting Kafka due to fatal exception|: Error due to [(]'

# Stores each variant, if all gave their expected result.
record() {
  name=$(basename "${1%/version-1}" .toml)
  is_wanted "$name" || return 0
  if "$highwater" scenario run "$1" --quiet --system kafka:4.4.0 --seed 1 --results "$results/$name"; then
    for run in "$results/$name"/scenario-*/latest; do store "$run"; done
  else
    echo "$name did not give its expected result, and was not stored" >&2
    status=1
  fi
}

status=0
for scenario in $(sed -n 's/^scenario = "\(.*\)"$/\1/p' "$recorded/../known-issues.toml"); do
  record "$scenario"
done
# The issues that these show name no scenario.
record kafka-17754-delayed-end-txn/version-1
record "$recorded/delayed-end-txn-in-a-lane.toml"
record "$examples/interrupted-load.toml"
record "$examples/lookup-after-remote-deletion.toml"
record "$examples/lookup-after-truncation.toml"
record "$examples/migration-during-rebalance.toml"
record "$examples/upgrade-of-a-forming-group.toml"
record "$examples/wiped-leader-returns.toml"
exit $status
