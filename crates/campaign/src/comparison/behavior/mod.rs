//! Compares two systems' runs of a scenario step by step.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `timeline.rs` | the steps and partition states of one run | yes |
//! | `roles.rs` | names nodes by their roles | yes |
//! | `cell.rs` | the compared values and their statuses | yes |
//! | `settling.rs` | a value at a checkpoint, and whether it has settled | yes |
//! | `align.rs` | aligns two timelines and classifies each value | yes |
//! | `failure.rs` | compares two runs with the same anomalies | yes |
//! | `violation.rs` | the violation that only one run has | yes |
//! | `rerun.rs` | plans the reruns for undecided values, and decides by them | yes |
//! | `deliberate.rs` | the accepted differences | reads files |
//! | `outcome.rs`, `compared.rs` | the outcome and the differences of one scenario | yes |
//! | `report.rs`, `page.rs` | text, Markdown, JSON and HTML output | yes |
//! | `short_names.rs` | the systems' names on the page | yes |
//! | `side.rs` | finds a system's stored runs | no |
//! | `runs.rs` | compares the stored runs | no |
//! | `play.rs` | plays the missing runs | no |
//! | `responses/` | compares the responses to lanes | partly |

mod align;
mod cell;
mod compared;
mod deliberate;
mod failure;
mod outcome;
mod page;
mod play;
mod report;
mod rerun;
mod responses;
mod roles;
mod runs;
mod settling;
mod short_names;
mod side;
#[cfg(test)]
mod tests;
mod timeline;
mod violation;

pub use self::report::different_run;
pub use deliberate::Deliberate;
pub use page::page;
pub use responses::rounds::compared_rounds;
use rig::process::exit::Failure;
use rig::scenario::Scenario;
pub use side::Side;

use self::play::{Player, play_missing};
use self::report::{Report, Tested};
use self::responses::reduce::Reduction;
use self::responses::stored::compare_responses;

/// Compares each side's runs of `scenarios` with those of the first. With `jobs`, plays the missing
/// runs, and also returns the error of the first one whose cluster could not be started.
pub async fn compare(
    sides: &[Side],
    scenarios: &[Scenario],
    deliberate: &Deliberate,
    jobs: Option<usize>,
) -> Result<(Report, Option<Failure>), Failure> {
    let mut player = Player::new(jobs)?;
    play_missing(sides, deliberate, &mut player).await?;
    let builds = sides.iter().map(|it| Tested { system: it.name.clone(), build: it.build.clone() });
    let mut report =
        Report { scenarios: Vec::new(), builds: builds.collect(), responses: Vec::new() };
    for other in &sides[1..] {
        let sides = [&sides[0], other];
        let mut responses = compare_responses(sides, deliberate)?;
        if let Some(responses) = &mut responses {
            Reduction::new(sides, scenarios, deliberate).reduce(responses, &mut player).await?;
            responses.conclude();
        }
        for index in 0..scenarios.len() {
            let mut compared = runs::compare(sides, index, deliberate)?.0;
            if let Some(responses) = &responses {
                compared.outcome = compared.outcome.min(responses.outcome_of(index));
            }
            report.scenarios.push(compared);
        }
        report.responses.extend(responses);
    }
    report.scenarios.sort_by_key(|scenario| scenario.outcome);
    Ok((report, player.unavailable))
}
