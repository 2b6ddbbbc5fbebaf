//! What a night does after its last run: it concludes, follows up its findings and explains them.

use std::path::Path;

use rig::internal::process::exit::Failure;
use rig::internal::process::interrupt::Interrupts;
use rig::internal::run::store::near;

use super::conclusion::conclude;
use super::follow_up::FollowUps;
use super::reproducer::explain_findings;
use super::run::{Night, Over};
use super::summary::Frame;

/// Decides the runs of the night in `dir`, and returns the frame of its summary. Blocks the thread
/// at times, so no other task of the night may be running.
///
/// # Errors
/// The rig itself failed.
pub async fn end(
    (night, follow_ups): (&Night, Option<&FollowUps>),
    results: &Path,
    dir: &Path,
    over: &mut Over,
    interrupts: &Interrupts,
) -> Result<Frame, Failure> {
    // A night that tested two builds stays unfinished, so that it neither passes nor merges.
    let replaced = night.manifest.software.replaced();
    let frame = Frame {
        ended_early: replaced
            .map(|it| format!("{it} was replaced during the night"))
            .or_else(|| over.ended_early.clone()),
        interrupted: over.interrupted || replaced.is_some(),
        evicted: over.evicted.iter().map(|run| near(run)).collect(),
        ..Frame::of(dir, &night.manifest, over.spent_ms)
    };
    let mut frame = conclude(results, &night.manifest, &mut over.done, &night.nights, frame)?;
    if let Some(follow_ups) = follow_ups.filter(|_| !frame.interrupted) {
        frame = follow_ups.run(night, &mut over.done, frame, interrupts).await?;
    }
    explain_findings(results, frame, interrupts).await
}
