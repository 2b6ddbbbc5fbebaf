//! Parsing of scenario steps that inject or heal faults.

use std::any::Any;
use std::collections::BTreeSet;
use std::fmt;

use cluster::NodeName;
use history::Key;

use crate::fault::args::{BuildResult, Resolved, SharedArgs, Targets};
use crate::fault::form::StepForm;
use crate::fault::spec::{HealedBy, Needs};
use crate::faults::FaultKind;
use crate::nodes::selector::{
    MIXED_NODES, Names, Selector, check_selectors, endpoints, fault_nodes, list,
};
use crate::nodes::situation::Situation;

/// Pads commas and `=` with spaces so that they become separate tokens.
pub fn spaced(text: &str) -> String {
    text.replace(',', " , ").replace('=', " = ")
}

/// Reverts [`spaced`] on tokens that are joined by single spaces.
pub(crate) fn compact(text: &str) -> String {
    text.replace(" , ", ",").replace(" = ", "=")
}

/// Finds the fault and the form of a tokenized step. Three faults share verbs such as `delay`, so
/// the following words decide between them.
fn find_form(step: &[&str]) -> Option<(FaultKind, &'static StepForm)> {
    let (verb, rest) = step.split_first()?;
    let is_instance = |word: &&str| {
        NodeName::try_from((*word).to_owned()).is_ok_and(|node| Selector::Node(node).is_instance())
    };
    let preferred = match rest {
        _ if rest.contains(&"from") && rest.iter().any(is_instance) => FaultKind::INTERCEPT_CLIENTS,
        _ if rest.contains(&"clients") => FaultKind::INTERCEPT_CLIENTS,
        ["requests" | "responses", ..] => FaultKind::INTERCEPT,
        _ => FaultKind::IO_ERROR_AT,
    };
    [preferred].into_iter().chain(FaultKind::all()).find_map(|fault| {
        Some((fault, fault.spec().steps.iter().find(|form| form.verb() == *verb)?))
    })
}

/// Checks a step that names auxiliary nodes. All its nodes, or one end of all its links, must be
/// such nodes.
fn check_auxiliary(fault: FaultKind, who: &[Vec<Selector>]) -> Result<(), String> {
    let is_auxiliary = |selector: &Selector| selector.auxiliary().is_some();
    // The arguments of an interception check its ends.
    let is_interception = fault.intercepts_clients() || fault == FaultKind::INTERCEPT;
    if is_interception || !who.iter().flatten().any(is_auxiliary) {
        return Ok(());
    }
    fault.check_auxiliary(None)?;
    let is_separate = who.iter().any(|selectors| selectors.iter().all(is_auxiliary));
    if is_separate { Ok(()) } else { Err(MIXED_NODES.to_owned()) }
}

/// Tokenizes `text` and parses it with `read`. `kind` names the kind of step in the error message.
fn parse<T>(
    text: &str,
    read: fn(&[&str]) -> Option<Result<T, String>>,
    kind: &str,
) -> Result<T, String> {
    let words = spaced(text);
    let words: Vec<&str> = words.split_whitespace().collect();
    read(&words).unwrap_or_else(|| Err(format!("`{text}` is not a {kind} step")))
}

/// A step that injects a fault, such as `throttle L to 30kbit`.
#[derive(Clone, Debug)]
pub struct FaultStep {
    fault: FaultKind,
    args: SharedArgs,
    /// The nodes, or the two ends of the links.
    who: Vec<Vec<Selector>>,
    /// The partition of `args`, copied because [`Self::key`] is `const`.
    key: Option<Key>,
    /// The step as its author spelled it. Later steps refer to it by that spelling.
    text: String,
}

/// The text determines every other field.
impl PartialEq for FaultStep {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for FaultStep {}

impl FaultStep {
    pub(crate) fn new(
        fault: FaultKind,
        args: SharedArgs,
        who: Vec<Vec<Selector>>,
        tokens: &[&str],
    ) -> Self {
        Self { fault, key: args.key().cloned(), args, who, text: tokens.join(" ") }
    }

    /// Checks that the arguments and selectors fit each other, as those of a parsed step do.
    pub fn validated(self) -> Result<Self, String> {
        self.who().try_for_each(|who| check_selectors(who, self.args.accepts_clients()))?;
        check_auxiliary(self.fault, &self.who)?;
        self.args.check(&self.who)?;
        Ok(self)
    }

    /// Returns the step's arguments, if its fault takes this type.
    pub fn args<T: Any>(&self) -> Option<&T> {
        let args: &dyn Any = &*self.args;
        args.downcast_ref()
    }

    /// Returns the step that heals this one's fault, if there is one.
    pub fn heal(&self) -> Option<HealStep> {
        let spec = self.fault.spec();
        let (what, arguments) = if matches!(spec.healed_by, HealedBy::Nodes(_)) {
            let nodes = self.who.first()?;
            (HealTarget::Nodes(nodes.clone()), list(nodes))
        } else {
            (HealTarget::Label(self.label().to_owned()), self.label().to_owned())
        };
        Some(HealStep { what, text: format!("{} {arguments}", spec.heal_verb()?) })
    }

    /// Parses a tokenized step. Returns `None` if the first token is not a fault verb.
    ///
    /// # Errors
    /// Describes the invalid argument or the expected syntax.
    pub fn read(step: &[&str]) -> Option<Result<Self, String>> {
        let (fault, form) = find_form(step)?;
        let matches =
            form.args(step).unwrap_or_else(|| Err(format!("expected `{}`", form.pattern)));
        Some(matches.and_then(|it| Self::new(fault, (form.read)(&it)?, it.who, step).validated()))
    }

    /// Returns the verbs that start a fault step.
    pub fn verbs() -> Vec<&'static str> {
        let forms = FaultKind::all().flat_map(|fault| fault.spec().steps);
        let mut seen = BTreeSet::new();
        forms.map(StepForm::verb).filter(|verb| seen.insert(*verb)).collect()
    }

    /// Checks that the step may be used in a run that gets a verdict.
    ///
    /// # Errors
    /// Fails if the step could make a correct cluster appear to violate its guarantees.
    pub fn check_for_verdict(&self) -> Result<(), String> {
        // No checker of the cluster sees the errors that an application receives.
        if self.fault.intercepts_clients() && self.who().flatten().any(Selector::is_instance) {
            return Ok(());
        }
        self.args.check_for_verdict()
    }

    pub const fn kind(&self) -> FaultKind {
        self.fault
    }

    /// Returns the cluster capabilities that the step requires.
    pub(crate) fn needs(&self) -> impl Iterator<Item = Needs> + use<> {
        let file_calls = self.args.needs_file_calls().then_some(Needs::FileCalls);
        // A service has a proxy of its own.
        let is_to_service = self.fault == FaultKind::INTERCEPT
            && self.who().flatten().any(|who| who.auxiliary().is_some());
        (!is_to_service).then_some(self.fault.spec().needs).into_iter().chain(file_calls)
    }

    /// Returns the label by which later steps refer to this one: its text without the verb and any
    /// trailing `after N` and `first N`.
    pub fn label(&self) -> &str {
        let label = self.text.split_once(' ').map_or("", |(_, label)| label);
        [" first ", " after "].iter().fold(label, |label, clause| match label.rsplit_once(clause) {
            Some((before, count)) if !count.contains(' ') => before,
            _ => label,
        })
    }

    /// Returns the selectors of each `NODES` or `ENDS` placeholder, in order.
    pub fn who(&self) -> impl Iterator<Item = &[Selector]> {
        self.who.iter().map(Vec::as_slice)
    }

    /// Returns the partition that the step names, if any.
    pub const fn key(&self) -> Option<&Key> {
        self.key.as_ref()
    }

    /// Builds the fault, resolving its selectors against the current cluster state.
    pub(crate) fn fault(
        &self,
        id: u64,
        seed: u64,
        situation: &Situation,
        names: &Names,
    ) -> BuildResult {
        let ends = self.who().map(|who| endpoints(who, situation, names));
        let targets = Targets::Ends(ends.collect::<Result<_, _>>()?);
        self.args.build(&Resolved { id, seed, targets, situation })
    }
}

impl fmt::Display for FaultStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&compact(&self.text))
    }
}

impl TryFrom<String> for FaultStep {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        parse(&text, Self::read, "fault")
    }
}

/// A step that heals faults, such as `resume L` or `repair L from F`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HealStep {
    pub what: HealTarget,
    text: String,
}

/// The faults that a step heals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HealTarget {
    /// Every per-node fault on these nodes.
    Nodes(Vec<Selector>),
    /// All faults of a kind.
    All(FaultKind),
    /// The fault whose step has this [label](FaultStep::label).
    Label(String),
}

impl HealStep {
    /// Parses a tokenized step. Returns `None` if the first token is not a heal verb.
    ///
    /// # Errors
    /// Fails if a node selector is invalid.
    pub fn read(step: &[&str]) -> Option<Result<Self, String>> {
        let (verb, rest) = step.split_first()?;
        let fault = FaultKind::all().find(|fault| fault.spec().heal_verb() == Some(verb))?;
        let what = match (fault.spec().healed_by, rest) {
            (HealedBy::Nodes(_), _) => fault_nodes(rest).map(HealTarget::Nodes),
            (_, []) => Ok(HealTarget::All(fault)),
            (_, label) => Ok(HealTarget::Label(label.join(" "))),
        };
        Some(what.map(|what| Self { what, text: step.join(" ") }))
    }

    /// Returns the verbs that start a heal step.
    pub fn verbs() -> Vec<&'static str> {
        let mut seen = BTreeSet::new();
        let verbs = FaultKind::all().filter_map(|fault| fault.spec().heal_verb());
        verbs.filter(|verb| seen.insert(*verb)).collect()
    }
}

impl fmt::Display for HealStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&compact(&self.text))
    }
}

impl TryFrom<String> for HealStep {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        parse(&text, Self::read, "heal")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(text: &str) -> Result<FaultStep, String> {
        text.to_owned().try_into()
    }

    #[test]
    fn heal_step_has_the_label_of_its_fault_step() {
        let dropped = step("drop responses Fetch from n1 to n2").unwrap();
        let heal = HealStep::try_from("release responses Fetch from n1 to n2".to_owned()).unwrap();
        assert_eq!(heal.what, HealTarget::Label(dropped.label().to_owned()));
        assert_eq!(step("corrupt t-0 on n1 by truncate 9").unwrap().kind().to_string(), "corrupt");
        assert_eq!(step("throttle n1").unwrap_err(), "expected `throttle NODES to RATE`");
    }

    #[test]
    fn parsed_fault_step_has_kind_label_and_selectors() {
        let cut = step("partition L from controllers, clients").unwrap();
        assert_eq!(cut.kind().to_string(), "partition");
        assert_eq!(cut.label(), "L from controllers , clients");
        assert_eq!(cut.who().count(), 2);
        assert_eq!(step(&cut.to_string()), Ok(cut));
        let hold = step("hold responses Fetch from n1 to n2 after 3").unwrap();
        assert_eq!(hold.label(), "responses Fetch from n1 to n2");
    }

    #[test]
    fn delay_selects_messages_between_nodes_only_if_step_names_a_side() {
        for (text, fault) in [
            ("delay responses quorum from L to F by 1s first 2", "intercept"),
            ("observe requests Vote from L to F", "intercept"),
            ("delay L sync of *.log by 1s", "io-error-at"),
        ] {
            assert_eq!(step(text).unwrap().kind().to_string(), fault, "{text}");
        }
    }

    #[test]
    fn shared_verb_intercepts_clients_only_if_step_names_them() {
        let delay = step("delay requests EndTxn from clients to L by 1s after 2 first 1").unwrap();
        assert!(delay.kind().intercepts_clients());
        assert_eq!(delay.label(), "requests EndTxn from clients to L by 1s");
        for other in ["delay L sync of *.log by 1s", "partition L from clients"] {
            assert!(!step(other).unwrap().kind().intercepts_clients(), "{other}");
        }
    }

    #[test]
    fn run_with_verdict_accepts_only_errors_of_a_correct_broker() {
        for (rule, is_accepted) in [
            ("Produce from clients to L with NOT_ENOUGH_REPLICAS", true),
            ("Produce from clients to L with INVALID_RECORD", false),
            ("responses Produce from L to clients with NOT_ENOUGH_REPLICAS", false),
            ("responses Produce from L to clients with REQUEST_TIMED_OUT", true),
            ("Fetch from clients to L with OFFSET_OUT_OF_RANGE", false),
            ("AlterPartition from L to C after 1 with INELIGIBLE_REPLICA", true),
            ("requests BrokerHeartbeat from L to C with NOT_CONTROLLER first 1", true),
            ("responses WriteTxnMarkers from L to F with REQUEST_TIMED_OUT", true),
            ("Fetch from F to L with OFFSET_OUT_OF_RANGE", false),
        ] {
            let checked = step(&format!("reject {rule}")).unwrap().check_for_verdict();
            assert_eq!(checked.is_ok(), is_accepted, "{rule}");
        }
    }

    #[test]
    fn invalid_fault_step_reports_reason() {
        for (text, error) in [
            ("jump n1", "not a fault step"),
            ("throttle n1", "expected `throttle NODES to RATE`"),
            ("throttle n1 to 0kbit", "a rate such as 30kbit"),
            ("fill-disk n1 but much", "a size such as 64KiB"),
            ("set-clock n1 by 20s", "expected a clock offset"),
            ("partition n1 from clients on brokers", "does not apply to clients"),
            ("partition n1 from n2 on clients", "`on brokers` or `on controllers`"),
            ("reject quorum from n1 to n2 with FENCED_LEADER_EPOCH", "only these APIs"),
            ("crash n1 after sync of *.log waiting long", "a duration"),
            ("hold responses Fetch from clients to n1", "`responses API from NODES to clients`"),
            ("hold requests endtxn from clients to n1", "did you mean `EndTxn`?"),
            ("drop requests Fetch from clients to n1 first 0", "positive number"),
            ("detach responses Fetch from n1 to clients", "only requests"),
            ("reject any from clients to n1 with NOT_COORDINATOR", "only these APIs"),
            ("corrupt t-0 on n1 by fire", "expected flip-bit"),
            ("corrupt t-0 on n1 by truncate", "`truncate` takes a number"),
            ("impair n1 from n2 by magic=1", "magic"),
        ] {
            let actual = step(text).unwrap_err();
            assert!(actual.contains(error), "{text}: {actual}");
        }
    }

    #[test]
    fn heal_step_targets_nodes_kind_or_label() {
        let healed = |text: &str| HealStep::try_from(text.to_owned()).map(|step| step.what);
        let node = |id| Selector::Node(NodeName::new(id));
        assert_eq!(healed("resume n2, n3"), Ok(HealTarget::Nodes(vec![node(2), node(3)])));
        assert_eq!(healed("heal-partition"), Ok(HealTarget::All("partition".parse().unwrap())));
        assert_eq!(healed("repair n1 from n2"), Ok(HealTarget::Label("n1 from n2".to_owned())));
        assert!(healed("kill n1").unwrap_err().contains("not a heal step"));
    }
}
