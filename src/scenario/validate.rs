//! Validates the names in a scenario, so that a typo is reported before the cluster starts and is
//! not mistaken for a violation.

use std::collections::{BTreeMap, BTreeSet};

use checkers::ANOMALIES;
use cluster::no_such;
use history::Key;
use nemesis::{HealTarget, Known as There, Selector};

use super::condition_syntax::Condition;
use super::file::{Expectation, Scenario};
use super::step::{Action, Step};
use crate::plan::config_validation::check_topic_settings;

/// Validates the cluster and topic parameters, the expected anomalies and all steps.
///
/// # Errors
/// Returns the first problem found.
pub(super) fn check(scenario: &Scenario, steps: &[Step]) -> Result<(), String> {
    let (brokers, topic) = (scenario.cluster.brokers, &scenario.topic);
    if brokers == 0 || topic.partitions == 0 {
        return Err("there is at least one broker, and one partition".into());
    }
    if topic.replication_factor.is_some_and(|replicas| !(1..=brokers).contains(&replicas)) {
        return Err(format!(
            "`replication-factor`: with {brokers} brokers, from 1 to {brokers} are possible"
        ));
    }
    check_topic_settings(None, &topic.settings)
        .map_err(|why| format!("`topic.settings`: {why}"))?;
    let variants = scenario.variant.iter().flat_map(|variant| variant.expect.values());
    for expected in scenario.expect.values().chain(variants) {
        let Expectation::Anomalies(names) = expected else { continue };
        if let Some(name) = names.iter().find(|name| !ANOMALIES.contains(&name.as_str())) {
            return Err(no_such("anomaly", name, ANOMALIES.iter().copied()));
        }
    }
    let steps: Vec<(usize, Step)> = steps.iter().map(|step| (0, step.clone())).collect();
    all(scenario, &steps).into_iter().next().map_or(Ok(()), |(_, why)| Err(why))
}

/// Returns an error for each invalid step, with the step's number.
pub(super) fn all(scenario: &Scenario, steps: &[(usize, Step)]) -> Vec<(Option<usize>, String)> {
    let mut known = Known::new(scenario);
    let mut found = Vec::new();
    for (number, step) in steps {
        if let Err(why) = known.take(step) {
            found.push((Some(*number), format!("`{step}`: {why}")));
        }
        if let Action::Delete(topic) = &step.action {
            known.deleted_at.insert(topic, *number);
        }
    }
    found.extend(known.deleted.keys().filter_map(|topic| {
        let number = known.deleted_at.get(topic.as_str())?;
        Some((Some(*number), format!("`delete {topic}`: a step below must say `create {topic}`")))
    }));
    found
}

/// The names and state established by the steps validated so far.
struct Known<'a> {
    there: There,
    /// Labels of earlier fault steps.
    words: BTreeSet<&'a str>,
    /// Topics that are deleted, with their partitions.
    deleted: BTreeMap<String, BTreeSet<Key>>,
    /// The number of the step that deleted a topic last.
    deleted_at: BTreeMap<&'a str, usize>,
    /// Whether every broker is also a controller.
    is_combined: bool,
    /// Whether the background workload is running.
    is_loaded: bool,
    /// Existing SCRAM users.
    users: BTreeSet<&'a str>,
}

impl<'a> Known<'a> {
    fn new(scenario: &Scenario) -> Self {
        let topics = scenario.topic.names.iter();
        let partitions = i32::try_from(scenario.topic.partitions).unwrap_or(i32::MAX);
        let keys = topics.flat_map(|topic| (0..partitions).map(|number| Key::new(topic, number)));
        let there = There {
            keys: keys.collect(),
            nodes: scenario.cluster.brokers + scenario.cluster.controllers,
            names: BTreeSet::new(),
        };
        Self {
            there,
            words: BTreeSet::new(),
            deleted: BTreeMap::new(),
            deleted_at: BTreeMap::new(),
            is_combined: scenario.cluster.controllers == 0,
            is_loaded: false,
            users: BTreeSet::new(),
        }
    }

    /// Validates a step and applies its effect on the state.
    fn take(&mut self, step: &'a Step) -> Result<(), String> {
        let Mentioned { key, who, words } = mentioned(&step.action);
        key.into_iter().try_for_each(|key| self.there.key(key))?;
        who.into_iter().flatten().try_for_each(|who| self.there.who(who))?;
        if let Some(words) = words.filter(|words| !self.words.contains(words)) {
            return Err(format!("no step above says `{words}`"));
        }
        match &step.action {
            Action::Configure(_, name, value) => {
                check_topic_settings(None, &[(name.clone(), value.clone())].into())?;
            }
            Action::Let(names, _) => self.there.names.extend(names.iter().cloned()),
            Action::FaultStep(step)
                if self.is_combined
                    && step.kind().spec().effects.contains(&history::Effect::DiskLoss) =>
            {
                return Err("every broker is a controller here, and would forget its vote; `[cluster]` needs `controllers = 1`".into());
            }
            Action::FaultStep(fault_step) => drop(self.words.insert(fault_step.label())),
            Action::Load(true) | Action::ExpectRecovery(_) if !self.deleted.is_empty() => {
                let topics: Vec<&str> = self.deleted.keys().map(String::as_str).collect();
                return Err(format!("{} is deleted; `create` makes it again", topics.join(", ")));
            }
            Action::Load(true) if self.is_loaded => return Err("the load is on already".into()),
            Action::Load(on) => self.is_loaded = *on,
            Action::Delete(_) if self.is_loaded => {
                return Err("its clients are at work; `load off` ends them".into());
            }
            Action::User(name, true) => drop(self.users.insert(name)),
            Action::User(name, false) if !self.users.remove(name.as_str()) => {
                return Err(format!("no step above makes a user {name}"));
            }
            Action::Delete(topic) => self.delete(topic)?,
            Action::Create(topic) => {
                let made = self.deleted.remove(topic);
                let made =
                    made.ok_or("only a topic that a step above deleted can be made again")?;
                self.there.keys.extend(made);
            }
            _ => {}
        }
        Ok(())
    }

    fn delete(&mut self, topic: &str) -> Result<(), String> {
        let of_topic = |key: &Key| key.split().is_some_and(|(of, _)| of == topic);
        let (gone, left): (BTreeSet<Key>, _) = self.there.keys.iter().cloned().partition(of_topic);
        if gone.is_empty() {
            let topics = left.iter().filter_map(|key: &Key| Some(key.split()?.0));
            let topics: BTreeSet<&str> = topics.collect();
            return Err(no_such("topic", topic, topics));
        }
        self.there.keys = left;
        self.deleted.insert(topic.to_owned(), gone);
        Ok(())
    }
}

/// The partition, nodes and label that a step refers to.
#[derive(Debug, Default)]
struct Mentioned<'a> {
    key: Option<&'a Key>,
    who: Vec<&'a [Selector]>,
    /// Label of an earlier fault step.
    words: Option<&'a str>,
}

impl<'a> Mentioned<'a> {
    fn key(key: &'a Key) -> Self {
        Self { key: Some(key), ..Self::default() }
    }

    fn who(who: &'a [Selector]) -> Self {
        Self { who: vec![who], ..Self::default() }
    }

    fn both(key: &'a Key, who: &'a [Selector]) -> Self {
        Self { key: Some(key), ..Self::who(who) }
    }
}

fn mentioned(action: &Action) -> Mentioned<'_> {
    match action {
        Action::Read(key)
        | Action::Elect(key)
        | Action::CancelReassign(key)
        | Action::Configure(key, ..)
        | Action::DeleteRecords(key, _)
        | Action::Send { key, .. } => Mentioned::key(key),
        Action::Reassign(key, who) => Mentioned::both(key, who),
        Action::Let(_, who) | Action::Sync(who) | Action::Boot(who) => Mentioned::who(who),
        Action::FaultStep(fault_step) => {
            Mentioned { key: fault_step.key(), who: fault_step.who().collect(), words: None }
        }
        Action::HealStep(heal_step) => match &heal_step.what {
            HealTarget::Nodes(who) => Mentioned::who(who),
            HealTarget::All(_) => Mentioned::default(),
            HealTarget::Label(words) => Mentioned { words: Some(words), ..Mentioned::default() },
        },
        Action::Await(condition, _)
        | Action::Expect(condition, _)
        | Action::ExpectFor(condition, _) => in_condition(condition),
        Action::ExpectRefused(asked) => mentioned(asked),
        Action::Load(_)
        | Action::Delete(_)
        | Action::Create(_)
        | Action::User(..)
        | Action::Writes(_)
        | Action::ExpectRecovery(_)
        | Action::Wait(_)
        | Action::HealAll => Mentioned::default(),
    }
}

fn in_condition(condition: &Condition) -> Mentioned<'_> {
    match condition {
        Condition::LeaderIs(key, _)
        | Condition::LeaderIsNot(key, _)
        | Condition::IsrIs(key, _)
        | Condition::IsrHas(key, _)
        | Condition::IsrLacks(key, _)
        | Condition::Reached(_, key, ..)
        | Condition::EpochIs(key, _)
        | Condition::Finds(key, ..)
        | Condition::Commits(key) => Mentioned::both(key, condition.who()),
        Condition::Answer(_) | Condition::Alive(_) | Condition::Gone(_) => {
            Mentioned::who(condition.who())
        }
        Condition::Stopped(words) => Mentioned { words: Some(words), ..Mentioned::default() },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(steps: &str, rest: &str) -> Result<Scenario, String> {
        Scenario::parse("s", &format!("title='x'\nabout='y'\nsteps='''\n{steps}'''\n{rest}"))
    }

    #[test]
    fn unknown_references_and_invalid_step_order_are_rejected() {
        for (steps, rest, said) in [
            ("read zz-0", "", "`read zz-0`: unknown partition zz-0; expected one of t-0"),
            ("expect leader of t-1 is n1", "", "no partition t-1"),
            ("kill leader of u-0", "", "no partition u-0"),
            ("kill n5", "", "unknown node n5; the cluster has n1 to n4"),
            ("kill L", "", "L is not defined"),
            ("kill L\nlet L = n1", "", "L is not defined"),
            ("cut n1 from n2\nreconnect n1 from n3", "", "no step above says `n1 from n3`"),
            ("delete u", "", "unknown topic `u`; expected t"),
            ("delete t\nread t-0\ncreate t", "", "no partition t-0"),
            ("delete t", "", "must say `create t`"),
            ("create t", "", "that a step above deleted"),
            ("create user a\ndelete user a\ndelete user a", "", "no step above makes a user a"),
            ("load on\ndelete t\ncreate t", "", "`load off` ends them"),
            ("load on\nload on", "", "on already"),
            ("delete t\nexpect recovery\ncreate t", "", "t is deleted"),
            ("replace-disk n1", "[cluster]\ncontrollers=0", "needs `controllers = 1`"),
            ("read t-0", "[topic]\nreplication-factor=9", "from 1 to 3 are possible"),
            ("read t-0", "[cluster]\nbrokers=0", "at least one broker"),
            (
                "read t-0",
                "[expect]\nkafka.anomalies=['lost-writes']",
                "unknown anomaly `lost-writes`",
            ),
        ] {
            let error = told(steps, rest).unwrap_err();
            assert!(error.contains(said), "{steps}: {error}");
        }
    }

    #[test]
    fn references_to_earlier_steps_are_accepted() {
        let steps = "let L,F = leader of t-1, n2\ncut L from F\nreconnect L from F\nkill L";
        told(steps, "[topic]\npartitions=2").unwrap();
        told("load on\nload off\ndelete t\ncreate t\nread t-0\nload on", "").unwrap();
    }
}
