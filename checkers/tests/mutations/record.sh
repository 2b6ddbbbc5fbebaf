#!/bin/sh
# Records the histories of the mutation tests. Disk faults need root.
# Usage: record.sh HIGHWATER [NAME...]
set -eu
highwater=$(realpath "$1")
shift
wanted=" $* "
recorded=$(realpath "$(dirname "$0")/recorded")
results=$(mktemp -d)
trap 'rm -rf "$results"' EXIT

is_wanted() { [ "$wanted" = "  " ] || [ "${wanted#* "$1" }" != "$wanted" ]; }

run() {
  "$highwater" test --quiet --results "$results" --seed 1 --partitions 2 --consumers 2 --rate 24 \
    --poll-share 0.5 "$@"
}

# Stores a VALID run without the bulky events that no mutation needs. The tests renumber the rest.
record() {
  name=$1
  shift
  is_wanted "$name" || return 0
  run "$@"
  grep -Ev -e '"f":"(busy|starved|plan)"' -e '"event":"(election|following)"' \
    -e '"f":"probe".*"key":"(highwater-|lane-|__)' "$results/latest/history.jsonl" |
    zstd -19 --quiet --force -o "$recorded/$name.jsonl.zst"
}

# These are from before their workloads were presets of lanes, and test the legacy checkers.
keep() { ! is_wanted "$1" || echo "$1 cannot be recorded again, and is kept" >&2; }
keep log --workload log
keep groups --workload groups
keep admin --workload admin

calm="--nemesis none --topics orders"
record assign $calm --time-limit 4s --consumer-mode assign --resubscribe-every 500ms --crash-every 2s
record subscribe $calm --time-limit 6s --consumer-mode subscribe --static-members false \
  --resubscribe-every 0s --crash-every 2s
record failover --topics orders --time-limit 7s \
  --nemesis-script '2s kill leader:orders-0 as f; 5s heal f'
record retention $calm --time-limit 4s --consumer-mode assign --resubscribe-every 700ms \
  --topic-config retention.ms=3000 --topic-config segment.ms=300 \
  --system-config log.retention.check.interval.ms=200
record compaction $calm --time-limit 3s --topic-config cleanup.policy=compact \
  --topic-config segment.ms=300
record txn $calm --time-limit 3s --workload txn
record eos --nemesis none --time-limit 5s --workload eos --probe-interval 2s
record lanes $calm --time-limit 2s --workload lanes --probe-interval 8s
record mix $calm --time-limit 3s --workload mix --probe-interval 8s
record share $calm --time-limit 9s --workload share --probe-interval 8s --system kafka --brokers 1
record conformance-restart $calm --time-limit 2s --workload conformance,restart --probe-interval 8s

# Prints the fault events of a run, whatever its verdict. The other runs have no n4 and no `spare`.
faults() {
  rm -f "$results/latest"
  run --topics spare --brokers 4 --controllers "${controllers:-1}" \
    --probe-interval 0s --recovery-limit 10s "$@" >&2 || true
  grep '"process":"nemesis"' "$results/latest/history.jsonl" | sed "s|$results/||g"
}

if is_wanted faults; then
  {
    faults --nemesis all --target n4 --network-partition isolate-one --nemesis-interval 3s --time-limit 66s
    faults --replication-factor 4 --upgrade-to highwater --time-limit 14s --nemesis-script \
      '3s kill n4; 4s corrupt spare-0 on n4 by flip-bit; 5s spoof n4 at spare-0; 7s start n4;
      10s replace-disk n4; 12s start n4'
    # In the first run, these may find the node stopped by another fault.
    faults --nemesis restart,replace-disk --target n4 --nemesis-interval 8s --time-limit 18s
    faults --nemesis add-partitions --nemesis-interval 3s --time-limit 4s
    faults --time-limit 4s --nemesis-script '2s stall-clients 2 on n4 by length-prefix 100'
    faults --system kafka --log-dirs 2 --nemesis log-dir-error --target n4 --time-limit 12s
    faults --system kafka --time-limit 40s --nemesis-script \
      '2s hold-thread n4 at entry of FileRecords.append; 5s release;
      6s halt n4 at exit of FileRecords.append; 10s start n4;
      32s throw n4 at entry of FileRecords.append; 38s start n4'
    faults --time-limit 6s --nemesis-script '2s decommission n4; 5s add-broker n4'
    controllers=0 faults --system kafka --system-config kraft.version=1 --log-dirs 2 --tiered-storage \
      --replication-factor 4 --time-limit 60s --nemesis-script \
      '2s move-log-dir n4 partition spare-0; 4s fail-remote-store n4; 7s repair-remote-store;
      8s remove-controller n4; 10s add-controller n4; 12s replace-controller n4; 15s add-controller n4'
    controllers=0 faults --time-limit 8s --nemesis-script '2s reformat-controller n4; 4s start n4'
    faults --replication-factor 4 --time-limit 6s --nemesis-script '2s lose-tail n4; 4s start n4'
  } | zstd -19 --quiet --force -o "$recorded/faults.jsonl.zst"
fi
