//! Builds the program of a run from the track of a rhythm or a script.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::fault::spec::Victims;
use crate::nodes::target::NodeTarget;
use crate::program::step::{Action, Program, Start, Step, Trigger};

/// Time after a heal for its nodes to return and be sampled.
pub(super) const PAUSE_AFTER_HEAL: Duration = Duration::from_millis(1_500);

/// Lets `trigger` start each random fault of `track` early, on the node that logged the event if
/// `prefers_logger` is set.
pub fn with_trigger(mut track: Program, trigger: &Trigger, prefers_logger: bool) -> Program {
    for step in &mut track.steps {
        if let (Start::At(_, early), Action::Inject(injection)) =
            (&mut step.start, &mut step.action)
        {
            *early = Some(trigger.clone());
            injection.prefers_logger = prefers_logger
                && injection.fault.spec().victims == Victims::Target
                && !injection.target.as_ref().is_some_and(NodeTarget::is_auxiliary);
        }
    }
    track
}

/// Returns a track that pauses writes from the actual start of every second fault of `faults` until
/// shortly after its heal is due. A fault that is due during a pause does not extend it.
pub fn pause_track(faults: &Program) -> Program {
    let (mut steps, mut waiting) = (Vec::new(), BTreeSet::new());
    let (mut paused_until, mut is_second) = (None, true);
    for step in &faults.steps {
        // A script's IDs also count its heals, so their parity does not identify the second fault.
        is_second ^= step.id.is_some();
        if let Some(id) = step.id.filter(|_| is_second && step.time() > paused_until) {
            waiting.insert(id);
        } else if let (Action::Heal(id), Some(time)) = (&step.action, step.time())
            && waiting.contains(id)
        {
            let end = time.saturating_add(PAUSE_AFTER_HEAL);
            steps.push(Step { start: Start::With(*id), ..Action::Writes(false).into() });
            steps.push(Step { start: Start::At(end, None), ..Action::Writes(true).into() });
            paused_until = Some(end);
            waiting.clear();
        }
    }
    Program { steps }
}

/// Returns a program that runs `tracks` under load for `duration`. Its clock stops before the first
/// step of any track until every workload has made progress.
pub fn under_load(tracks: Vec<Program>, duration: Duration) -> Program {
    let earliest = |step: &Step| match &step.start {
        Start::At(time, Some(trigger)) => Some(time.saturating_sub(trigger.lead)),
        _ => step.time(),
    };
    let mut program = Program { steps: vec![Action::Load(true).into()] };
    let Some(first) = tracks.iter().flat_map(|track| &track.steps).filter_map(earliest).min()
    else {
        program.steps.extend([Action::Wait(duration), Action::Load(false)].map(Step::from));
        return program;
    };
    program.steps.push(Action::AwaitProgress(first).into());
    for track in tracks {
        program.add_track(track.steps);
    }
    let stop = Step { start: Start::At(duration, None), ..Action::Load(false).into() };
    program.add_track(vec![stop, Action::End.into()]);
    program
}

#[cfg(test)]
mod tests {
    use history::NodeEvent;

    use super::*;
    use crate::program::script::parse_script;

    #[test]
    fn every_second_fault_pauses_writes_from_its_start_unless_it_overlaps_a_pause() {
        let script = "1s kill n1; 2s kill n2 as a; 3s heal a; 4s kill n2 as b; 5s heal b; \
                      7s kill n2 as c; 8s heal c";
        let pauses = pause_track(&Program { steps: parse_script(script).unwrap() });
        assert_eq!(
            pauses.to_string(),
            "with 2: writes off\nat 4500ms: writes on\nwith 6: writes off\nat 9500ms: writes on"
        );
    }

    #[test]
    fn second_fault_pauses_writes_in_a_script_that_alternates_faults_and_heals() {
        let script = Program {
            steps: parse_script("1s kill n1 as a; 2s heal a; 3s kill n2 as b; 4s heal b").unwrap(),
        };
        let pauses = pause_track(&script);
        assert_eq!(pauses.to_string(), "with 3: writes off\nat 5500ms: writes on");
    }

    #[test]
    fn progress_is_awaited_before_a_trigger_can_start_the_first_fault() {
        let trigger = Trigger { events: vec![NodeEvent::Election], lead: Duration::from_secs(2) };
        let script = Program { steps: parse_script("5s kill leader as a; 6s heal a").unwrap() };
        let track = with_trigger(script, &trigger, true);
        assert_eq!(
            under_load(vec![track, Program::default()], Duration::from_secs(9)).to_string(),
            "load on\nawait progress at 3s\ntrack\n\
             at 5s or up to 2s earlier on election: try inject kill leader or Logger seed=1 as 1\n\
             at 6s: try heal 1\ntrack\nat 9s: load off\nend"
        );
    }
}
