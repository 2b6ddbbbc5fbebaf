//! Scripts that have failed. Unlike a seed, a script does not depend on the generator.

use super::recovery::routine;
use super::run::{Script, Simulation as _};
use super::steps::Step::{
    AlterPartition, Compact, CrashAtFsync, DeleteRecords, ElectPreferred, Fence, Fetch, Heartbeat,
    Reassign, Register, Remove, Start, Stop, Write,
};
use super::steps::{Config, Crash, Id, Loss, NOW, Setup, Step};

const MIN_ISR: Config = ("min.insync.replicas", "2");

/// Runs the steps on three replicas, and requires that all of them are checked.
fn assert_passes(configs: &[Config], steps: &[&[Step]]) {
    let setup = Setup {
        replicas: 3,
        has_elr: true,
        fsync: false,
        snapshot_bytes: 1,
        configs: configs.to_vec(),
    };
    let script = Script { setup, steps: steps.concat() };
    let passed = script.run().unwrap_or_else(|_| panic!("{}", script.report()));
    assert_eq!(passed.waiver, None);
}

/// Writes a batch of one record with the same key each time.
const fn write(to: Id) -> Step {
    Write { producer: 0, shape: 4, to, hops: NOW }
}

/// Lets these brokers catch up.
fn settle(brokers: &[Id]) -> Vec<Step> {
    (0..8).flat_map(|_| brokers).flat_map(|id| routine(*id, 1 << 20)).collect()
}

#[test]
fn copy_of_a_compacted_log_knows_where_its_epochs_start() {
    let compacted = [MIN_ISR, ("cleanup.policy", "compact"), ("segment.bytes", "14")];
    assert_passes(
        &compacted,
        &[
            &[write(0)],
            &settle(&[0, 1, 2]),
            &[write(0), Fence(0), write(1), write(1), write(1)],
            &settle(&[1, 2]),
            &[Compact { on: 1, completes: true }, Reassign([3, 0, 2, 1], 3)],
            &settle(&[1, 2, 3]),
        ],
    );
}

#[test]
fn divergent_tail_below_the_leader_s_log_start_is_discarded() {
    // The tail ends at the log start offset, and above it.
    for tail in [2, 3] {
        assert_passes(
            &[MIN_ISR],
            &[
                &vec![write(0); tail],
                &[Fence(0), write(1), write(1)],
                &settle(&[1, 2]),
                &[DeleteRecords { to: 1, back: 0 }, Heartbeat(0)],
                &vec![Fetch { by: 0, max_bytes: 1, hops: NOW }; tail - 2],
                &[Fetch { by: 0, max_bytes: 1, hops: 1 }, AlterPartition(1, NOW), ElectPreferred],
            ],
        );
    }
}

#[test]
fn crash_during_a_full_truncation_does_not_lower_the_log_end() {
    for fsyncs in 0..10 {
        assert_passes(
            &[("segment.bytes", "14")],
            &[
                &[write(0), write(0), write(0)],
                &settle(&[0, 1, 2]),
                &[Fence(0), DeleteRecords { to: 1, back: 0 }, CrashAtFsync(2, fsyncs, Crash::Kill)],
                &[Fetch { by: 2, max_bytes: 1, hops: NOW }, Step::Crash(1, Crash::Kill)],
                &[Step::Crash(2, Crash::Kill), Fence(1)],
            ],
        );
    }
}

#[test]
fn log_that_starts_beyond_its_synced_segments_keeps_later_ones() {
    assert_passes(
        &[("segment.bytes", "14")],
        &[
            &[write(0), write(0), write(0)],
            &settle(&[0, 1, 2]),
            &[Step::Flush(2), Fence(2), write(0), write(0)],
            &settle(&[0, 1]),
            &[DeleteRecords { to: 0, back: 0 }, write(0), CrashAtFsync(2, 1, Crash::Kill)],
            &[Fetch { by: 2, max_bytes: 1, hops: NOW }, Start(2)],
            &settle(&[2]),
            &[Step::Crash(2, Crash::Kill)],
        ],
    );
}

#[test]
fn clean_stop_at_any_stage_of_a_start_keeps_a_broker_eligible() {
    for registration in [&[][..], &[Register { broker: 1, is_response_lost: true }]] {
        assert_passes(
            &[MIN_ISR],
            &[
                &[write(0)],
                &settle(&[0, 1, 2]),
                &[Stop(2), Fence(2), Stop(1), Fence(1), Stop(0), Fence(0), Start(1)],
                registration,
                &[Stop(1), Remove(0, Loss::Disk)],
            ],
        );
    }
}

#[test]
fn broker_without_the_partition_s_log_is_not_elected() {
    for loss in [Loss::PartitionDirectory, Loss::LastSegment] {
        let stop_all = [Stop(2), Fence(2), Stop(1), Fence(1), Stop(0), Fence(0)];
        assert_passes(
            &[MIN_ISR],
            &[&[write(0)], &settle(&[0, 1, 2]), &stop_all, &[Remove(0, loss)]],
        );
    }
}

/// R8: the fetches that skipped the idle partition still show that the followers are caught up.
#[test]
fn parked_followers_are_caught_up_as_of_their_last_fetch() {
    let idle = [&settle(&[0, 1, 2])[..], &[Step::Elapse(6_000)], &settle(&[0, 1, 2])].concat();
    assert_passes(&[MIN_ISR], &[&[write(0)], &idle, &[write(0), Step::Tick(0)]]);
}

#[test]
fn broker_that_has_lost_records_is_not_elected_after_a_clean_stop_of_all() {
    for damage in [&[Remove(0, Loss::LastSegment)][..], &[Stop(0), Remove(0, Loss::Sector)]] {
        assert_passes(
            &[MIN_ISR, ("segment.bytes", "14")],
            &[
                &[write(0), write(0)],
                &settle(&[0, 1, 2]),
                &[Stop(2), Fence(2), Stop(1), Fence(1)],
                damage,
                &[Fence(0), Start(0)],
                &settle(&[0]),
            ],
        );
    }
}

#[test]
fn log_that_is_lost_before_the_broker_has_opened_it_makes_the_stop_unclean() {
    let stop_all = [Stop(2), Fence(2), Stop(1), Fence(1), Stop(0), Fence(0)];
    let damage = [Start(0), Remove(0, Loss::LastSegment)];
    assert_passes(&[MIN_ISR], &[&[write(0)], &settle(&[0, 1, 2]), &stop_all, &damage]);
}

#[test]
fn broker_that_has_lost_any_file_leads_only_with_all_records() {
    let losses = (0..24).flat_map(|file| [Loss::File(file), Loss::HalfOfFile(file)]);
    for (loss, end) in losses.flat_map(|it| [(it, Stop(0)), (it, Step::Crash(0, Crash::Kill))]) {
        assert_passes(
            &[MIN_ISR, ("segment.bytes", "14")],
            &[
                &[write(0); 3],
                &settle(&[0, 1, 2]),
                &[Step::Flush(0), end, Fence(0), Remove(0, loss), Start(0)],
                &settle(&[0, 1, 2]),
                &[ElectPreferred],
            ],
        );
    }
}

#[test]
fn controller_that_stalls_repeatedly_fences_only_the_dead_leader() {
    let stalls = Step::ControllerStalls { stalled_ms: 20_000, running_ms: 4_000 };
    assert_passes(&[MIN_ISR], &[&[Step::Crash(0, Crash::Kill), stalls]]);
}

#[test]
fn retention_after_an_interrupted_deletion_keeps_the_log_start_offset() {
    for fsyncs in 0..4 {
        assert_passes(
            &[MIN_ISR, ("segment.bytes", "200"), ("retention.ms", "1000")],
            &[
                &[write(0); 3],
                &settle(&[0, 1, 2]),
                &[write(0), Step::CheckpointHighWatermark(0), Step::Elapse(100_000)],
                &[CrashAtFsync(0, fsyncs, Crash::Kill), DeleteRecords { to: 0, back: 0 }, Start(0)],
                &[Register { broker: 0, is_response_lost: false }, Step::Retain(0)],
                &[Step::Crash(0, Crash::Kill)],
            ],
        );
    }
}
