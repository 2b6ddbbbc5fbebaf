#!/bin/sh
# Records the runs of the every-record test. Needs Java, Maven and Go, and an idle host.
# Usage: record.sh HIGHWATER
set -eu
highwater=$(realpath "$1")
here=$(realpath "$(dirname "$0")")
results=$(mktemp -d)
trap 'rm -rf "$results"' EXIT

store() { sed "s|$results/||g" "$1" | zstd -15 --quiet --force -o "$here/recorded/$2.jsonl.zst"; }

# Stores a VALID default run.
record() {
  "$highwater" test --quiet --results "$results" --seed 1 --rate 100 --system "$2"
  store "$results/latest/history.jsonl" "$1"
}

record highwater highwater
record kafka kafka
for system in highwater kafka; do
  "$highwater" scenario run "$here/compaction.toml" --results "$results" --system "$system"
  store "$results/latest/history.jsonl" "compaction-$system"
done
cp -R "$here/../../../examples/systems/kfake" "$results/kfake"
CGO_ENABLED=0 go build -C "$results/kfake"
record kfake "$results/kfake"

# A hunt replaces the history of a round that passed, but a link keeps it.
"$highwater" hunt --results "$results/hunt" --seed 1 --budget 90s --random-share 0 --jobs 2 &
hunt=$!
while [ ! -e "$results/round" ] && kill -0 "$hunt"; do
  grep -rls --include history.jsonl '"lane":"s[0-9a-f]*l0"' "$results/hunt" | head -n 1 |
    xargs -r -I FILE ln FILE "$results/round"
  sleep 1
done
wait "$hunt"
store "$results/round" round
