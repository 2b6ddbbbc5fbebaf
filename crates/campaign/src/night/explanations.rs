//! Gives the findings of a night their explanations. `explain` is a child process, as a user would start it.

use std::path::Path;
use std::time::{Duration, Instant};

use rig::process::exit::Failure;
use rig::process::interrupt::Interrupts;
use tracing::warn;

use super::summary::Frame;
use crate::findings::Register;
use crate::runner::output_of;

/// The time for all explanations of a night. The next night makes the rest.
const EXPLAIN_TIME: Duration = Duration::from_secs(120);

/// Stores the explanation of each finding that the night has observed and that has none yet.
///
/// # Errors
/// The register cannot be written.
pub async fn explain_findings(
    results: &Path,
    mut frame: Frame,
    interrupts: &Interrupts,
) -> Result<Frame, Failure> {
    let (deadline, register) = (Instant::now() + EXPLAIN_TIME, frame.register.clone());
    for tracked in register.findings().into_iter().filter(|_| frame.shard.is_none()) {
        let has_history = tracked.stored_run(results).is_ok_and(|run| run.history().exists());
        let is_due = tracked.has_anomaly()
            && tracked.explanation().is_none()
            && tracked.state_in(&frame.night).is_some();
        let left = deadline.saturating_duration_since(Instant::now());
        if !is_due || !has_history || left.is_zero() || interrupts.is_stopped() {
            continue;
        }
        let args =
            ["explain".to_owned(), tracked.id.clone(), format!("--results={}", results.display())];
        match output_of(&args, left, interrupts).await {
            Ok(text) => {
                frame.register = Register::update(results, |register| {
                    let own = register.findings_mut().filter(|it| it.id == tracked.id);
                    own.for_each(|it| it.set_explanation(text.clone()));
                    Ok(register.clone())
                })?;
            }
            Err(reason) => warn!("cannot explain finding {}: {reason}", tracked.id),
        }
    }
    Ok(frame)
}
