#!/bin/sh
# Records a scenario of the gate, in which each fault of a group follows the previous one.
# Needs root for the disks, and Java and Maven for Kafka.
# Usage: record.sh HIGHWATER SYSTEM GROUP
set -eu
highwater=$(realpath "$1")
system=$2
group=$3
here=$(realpath "$(dirname "$0")")
results=$(mktemp -d)
trap 'rm -rf "$results"' EXIT

# The gate plants its defects around each write, and copies the probes before it.
write() { printf 'probe\nsend 1 to t-0 acks=all within 60s\n'; }

steps() { printf '%s\n' "$1" | tr ';' '\n'; }

# Injects a fault with the steps $1, and heals it with $2. L leads before it and afterwards, so that
# whatever the fault permits on that broker is put to the test. A broker notices a failing disk only
# when it writes, so those faults hit a follower.
fault() {
  steps "$1"
  write
  steps "$2"
  write
  steps 'await isr of t-0 is L,F,G within 60s;try elect t-0;await leader of t-0 is L within 60s'
  write
}

moved='await leader of t-0 is F,G within 60s'
checkpoint=replication-offset-checkpoint

processes() {
  fault 'restart L' 'heal'
  fault "kill L;$moved" 'start L'
  fault "stop L;$moved" 'start L'
  fault "lose-tail L;$moved" 'start L'
  fault "kill L;corrupt t-0 on L by truncate 20;$moved" 'start L'
  fault "replace-disk L;$moved" 'start L'
  fault "crash L before rename of $checkpoint;$moved" 'start L'
  fault "fail G rename of $checkpoint with EIO" 'start G'
  fault 'decommission L' 'add-broker L'
}

network() {
  fault "pause L;$moved" 'resume L'
  fault 'partition G from L' 'heal-partition'
  fault 'throttle L to 2000kbit' 'unthrottle L'
  fault 'impair L from F by delay=20ms' 'repair'
  fault 'delay responses Fetch from L to F by 20ms' 'release'
  fault 'delay requests Produce from clients to L by 20ms' 'release'
  fault 'stall-clients 2 on L by length-prefix 1000' 'close-clients'
  fault 'set-clock L by +20s' 'reset-clock L'
  fault 'configure-broker L with num.replica.fetchers=2' 'reset-config'
  fault 'inject topics' 'heal'
  fault 'add-partitions 1 to t' ''
  fault "reassign t-0 to F,G;$moved" 'reassign t-0 to L,F,G'
  fault 'spoof G at t-0' 'heal'
}

disks() {
  # The broker checkpoints its high watermark meanwhile. Only the next write is not synced.
  steps 'sleep 6s;sync all'
  write
  fault "power-off L;$moved" 'power-on L'
  fault 'slow-disk G' 'unthrottle-disk G'
  fault 'fail-disk G' 'repair-disk G'
  fault 'fill-disk F' 'free-disk F'
}

quorum() {
  if [ "$system" = kafka ]; then
    fault 'remove-controller n4' 'add-controller n4'
    fault 'replace-controller n5' 'add-controller n5'
  fi
  fault 'reformat-controller n6' 'start n6'
}

internals() {
  fault 'delay-thread L at exit of UnifiedLog.appendAsLeader by 20ms' 'release'
  fault 'fail-remote-store L' 'repair-remote-store'
  fault "halt L at entry of ReplicaManager.checkpointHighWatermarks;$moved" 'start L'
  fault 'throw G at entry of FileRecords.append' 'start G'
}

directories() {
  fault 'move-log-dir L partition t-0' 'heal'
  fault "fail-log-dir L of t-0;$moved" 'repair-log-dir L'
}

upgrade() {
  fault 'upgrade all' ''
  fault 'finalize-upgrade' ''
}

cluster=
set -- --system "$system"
case $group-$system in
  quorum-*) cluster='controllers = 3
system-config.kafka = { "kraft.version" = "1" }' ;;
  internals-*) cluster='tiered-storage = true' ;;
  directories-*) cluster='log-dirs = 2' ;;
  upgrade-kafka) set -- --system kafka:3.9.2 --upgrade-to kafka:4.4.0 ;;
  upgrade-*) set -- "$@" --upgrade-to highwater ;;
esac

cat >"$results/$group.toml" <<END
title = "The faults of the group $group"
about = "A recording for the gate."
steps = """
let L = leader of t-0
let F,G = followers of t-0
$(write && write && write && "$group")
"""

[cluster]
$cluster
END
"$highwater" scenario run "$results/$group.toml" --results "$results" "$@"
sed "s|$results/||g" "$results/latest/history.jsonl" |
  zstd -19 --quiet --force -o "$here/recorded/$system-$group.jsonl.zst"
