#!/bin/sh
# Records the runs of the every-record test. Needs Java, Maven and Go, and an idle host.
# Usage: record.sh HIGHWATER
set -eu
highwater=$(realpath "$1")
here=$(realpath "$(dirname "$0")")
results=$(mktemp -d)
trap 'rm -rf "$results"' EXIT

store() { zstd -17 --quiet --force "$1" -o "$here/recorded/$2.jsonl.zst"; }

# Stores a VALID default run.
record() {
  "$highwater" test --quiet --results "$results" --seed 1 --rate 100 --system "$2"
  store "$results/latest/history.jsonl" "$1"
}

record highwater highwater
record kafka kafka
cp -R "$here/../../../examples/systems/kfake" "$results/kfake"
CGO_ENABLED=0 go build -C "$results/kfake"
record kfake "$results/kfake"

# A hunt removes a round that passed, so take one while the next is running.
"$highwater" hunt --results "$results/hunt" --seed 1 --budget 100s --random-share 0 --jobs 1 &
hunt=$!
while kill -0 "$hunt" 2>/dev/null; do
  for verdict in $(grep -rls --include verdict.json '"name": *"s[0-9a-f]*l[0-9]' "$results/hunt"); do
    cp "$(dirname "$verdict")/history.jsonl" "$results/next" && mv "$results/next" "$results/round"
  done
  sleep 1
done
wait "$hunt"
store "$results/round" round
