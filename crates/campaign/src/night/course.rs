//! The course of a night: its runs, their conclusion, and the follow-up of its findings.
//!
//! The two alternate as `follow_up_time.rs` decides. While runs are still to come, the night records only
//! its failures, so that no finding is called fixed on a part of the evidence.

use std::path::Path;

use rig::process::exit::Failure;
use rig::process::interrupt::Interrupts;
use rig::store::near;

use super::conclusion::settle;
use super::entry::Entry;
use super::executed::measure;
use super::explanations::explain_findings;
use super::follow_up::FollowUps;
use super::run::{Night, Over, run};
use super::store::Store;
use super::summary::Frame;

/// Runs the rest of the night in `dir`, and returns the frame of its summary. Its runs are then in
/// [`Night::done`]. After each, calls `on_entry` with all results. Blocks the thread at times.
///
/// # Errors
/// The rig itself failed.
pub async fn play(
    (night, follow_ups): (&mut Night, Option<&FollowUps>),
    (results, dir): (&Path, &Path),
    quota_bytes: u64,
    interrupts: &Interrupts,
    mut on_entry: impl FnMut(&[Entry]),
) -> Result<Frame, Failure> {
    let quota_bytes = quota_bytes.saturating_sub(follow_ups.map_or(0, FollowUps::bytes));
    let mut evicted = Vec::new();
    loop {
        let archive = Store::new(results, night.manifest.shard).archive(quota_bytes)?;
        let mut over = run(night, dir, archive, interrupts, &mut on_entry).await?;
        evicted.extend(over.evicted.iter().map(|run| near(run)));
        let frame = Frame { evicted: evicted.clone(), ..frame_of(night, dir, &over) };
        let mut frame = settle(results, &night.manifest, &mut over.done, &night.nights, frame)?;
        if let Some(follow_ups) = follow_ups.filter(|_| !frame.interrupted) {
            let left_ms = night.manifest.budget_ms.saturating_sub(frame.spent_ms);
            let allowance_ms = night.follow_up.allowance_ms(left_ms, over.required_ms);
            frame =
                follow_ups.run((night, &mut over.done), frame, allowance_ms, interrupts).await?;
        }
        night.done = over.done;
        let has_ended = frame.ended_early.is_some() || interrupts.is_stopped();
        if has_ended || !over.has_left_time || frame.spent_ms >= night.manifest.budget_ms {
            if frame.is_paused {
                let interrupted = frame.interrupted || interrupts.is_stopped();
                let last = Frame { is_paused: false, interrupted, ..frame };
                frame = settle(results, &night.manifest, &mut night.done, &night.nights, last)?;
            }
            let frame = measure(results, &night.manifest, frame);
            return explain_findings(results, frame, interrupts).await;
        }
        // The runs record these test cases again, as after a resume.
        night.done.retain(|entry| !entry.is_skipped());
        night.follow_up.spend(over.spent_ms, frame.spent_ms, frame.is_paused);
        night.register = night.manifest.register(results)?;
    }
}

fn frame_of(night: &Night, dir: &Path, over: &Over) -> Frame {
    // A night that tested two builds stays unfinished, so that it neither passes nor merges.
    let replaced = night.manifest.software.replaced();
    Frame {
        ended_early: replaced
            .map(|it| format!("{it} was replaced during the night"))
            .or_else(|| over.ended_early.clone()),
        interrupted: over.interrupted || replaced.is_some(),
        is_paused: over.required_ms.is_some(),
        ..Frame::of(dir, &night.manifest, over.spent_ms)
    }
}
