//! The named episodes of a steered run, which explain its faults.

use history::History;
use nemesis::{Action, Program};
use serde::Serialize;

#[derive(Debug, PartialEq, Serialize)]
pub(super) struct Episode {
    name: String,
    /// Its times in seconds. It lasts until the next one begins, or else until the last step.
    from: f64,
    to: f64,
}

pub(super) fn episodes(history: &History) -> Vec<Episode> {
    let mut found: Vec<Episode> = Vec::new();
    for event in history.faults().steps.iter().filter(|it| it.value.result.is_some()) {
        let now = super::seconds(event.time_ns);
        found.last_mut().into_iter().for_each(|it| it.to = now);
        let step = event.value.step.parse::<Program>().ok().and_then(|mut it| it.steps.pop());
        if let Some(Action::Aim(_, Some(name))) = step.map(|it| it.action) {
            found.push(Episode { name, from: now, to: now });
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn episode_lasts_from_its_aim_to_the_next() {
        let steps = ["aim empty-epoch named a b", "kill n1", "aim empty-epoch named c", "heal"];
        let line = |(index, step): (u64, &str)| {
            let value = json!({"step": step, "phase": "done", "result": "satisfied"});
            let time = index * 1_000_000_000;
            let event = json!({"index": index, "time": time, "process": "nemesis", "type": "info", "f": "step", "value": value});
            event.to_string() + "\n"
        };
        let history = History::read((0..).zip(steps).map(line).collect::<String>().as_bytes());
        let episode = |name: &str, from, to| Episode { name: name.to_owned(), from, to };
        assert_eq!(episodes(&history.unwrap()), [episode("a b", 0.0, 2.0), episode("c", 2.0, 3.0)]);
    }
}
