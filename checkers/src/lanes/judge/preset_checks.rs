//! The checks of the presets `log`, `groups` and `admin`.
//!
//! Programs read their IDs in `verdict.json`, and known-issues files name them. Each stands for some
//! rules. It fails if a lane of its preset breaks one, and passes if a valid lane has tested them.

use history::At;
use history::lane::{AdminRequest, ConsumerEvent, LaneEvent, LaneValue, Outcome, Request, Write};
use history::observation::Check;

use crate::checks::findings::Findings;
use crate::lanes::rules::rule::Rule;
use crate::lanes::rules::signature::LaneSignature;
use crate::verdict::Validity;

struct PresetCheck {
    preset: &'static str,
    check: Check,
    rules: &'static [Rule],
    /// Returns true for an event that tests the rules.
    is_evidence: fn(&LaneEvent) -> bool,
}

const fn of_preset(
    preset: &'static str,
    check: Check,
    rules: &'static [Rule],
    is_evidence: fn(&LaneEvent) -> bool,
) -> PresetCheck {
    PresetCheck { preset, check, rules, is_evidence }
}

const fn applied(event: &LaneEvent) -> Option<&AdminRequest> {
    match event {
        LaneEvent::Write(Write {
            request: Request::Admin(it), outcome: Outcome::Ok(_), ..
        }) => Some(it),
        _ => None,
    }
}

const CONFIGURES: fn(&LaneEvent) -> bool =
    |it| matches!(applied(it), Some(AdminRequest::Configure { .. }));
const REASSIGNS: fn(&LaneEvent) -> bool =
    |it| matches!(applied(it), Some(AdminRequest::Reassign { .. }));
const RECREATES: fn(&LaneEvent) -> bool =
    |it| matches!(applied(it), Some(AdminRequest::Delete { .. }));
const DESCRIBES: fn(&LaneEvent) -> bool =
    |it| matches!(it, LaneEvent::View(view) if view.topic.is_some());

const ALL: &[PresetCheck] = &[
    of_preset("admin", Check::AlteredConfig, &[Rule::WrongConfig], CONFIGURES),
    of_preset("admin", Check::OtherConfigs, &[Rule::WrongConfig], CONFIGURES),
    of_preset("admin", Check::Replicas, &[Rule::WrongReplicas], DESCRIBES),
    of_preset("admin", Check::Credential, &[Rule::LostCredential, Rule::WrongCredential], |it| {
        matches!(applied(it), Some(AdminRequest::SetUser { .. }))
    }),
    of_preset("admin", Check::ReassignmentCompletes, &[Rule::StuckReassignment], REASSIGNS),
    of_preset("admin", Check::ReassignedReplicas, &[Rule::WrongReplicas], REASSIGNS),
    of_preset("admin", Check::NewTopic, &[Rule::InheritedConfig], RECREATES),
    of_preset("admin", Check::TopicExists, &[Rule::WrongTopic], DESCRIBES),
    of_preset("log", Check::Available, &[Rule::Unwritable, Rule::Unreadable], DESCRIBES),
    of_preset(
        "log",
        Check::Lookup,
        &[Rule::WrongLookup, Rule::EmptyLookup, Rule::LookupAtDeleted],
        |it| matches!(it, LaneEvent::Log(read) if !read.lookups.is_empty()),
    ),
    of_preset(
        "log",
        Check::Retention,
        &[Rule::RetainedRecords],
        |it| matches!(it, LaneEvent::Log(read) if read.log_start > 0 && read.log_start == read.high_watermark),
    ),
    of_preset("log", Check::ResentBatch, &[Rule::DuplicateRecord, Rule::RejectedSequence], |it| {
        matches!(it, LaneEvent::Write(Write { late: true, outcome: Outcome::Ok(_), .. }))
    }),
    of_preset("groups", Check::Rebalance, &[Rule::AlteredRebalance], |it| {
        matches!(it, LaneEvent::Consumer(ConsumerEvent::Assigns { .. }))
    }),
    of_preset(
        "groups",
        Check::GroupOffsets,
        &[Rule::LostOffset, Rule::WrongOffset, Rule::RevivedOffset],
        |it| matches!(it, LaneEvent::Offset { .. }),
    ),
];

/// The checks of one lane's preset, each with whether the lane has tested it.
#[derive(Debug, Default)]
pub(crate) struct PresetChecks(Vec<(Check, &'static [Rule], bool)>);

impl PresetChecks {
    pub(crate) fn new(preset: Option<&str>, events: &[&At<LaneValue>]) -> Self {
        let own = ALL.iter().filter(|it| Some(it.preset) == preset);
        let is_tested =
            |it: &PresetCheck| events.iter().any(|at| (it.is_evidence)(&at.value.event));
        Self(own.map(|it| (it.check, it.rules, is_tested(it))).collect())
    }

    /// Reports the checks of a lane with the result `valid`, which has broken these rules.
    pub(crate) fn report(&self, valid: Validity, broken: &[Rule], findings: &mut Findings) {
        for &(check, rules, is_tested) in &self.0 {
            let Some(class) = rules.first().map(|rule| rule.anomaly().class()) else { continue };
            if broken.iter().any(|it| rules.contains(it)) {
                findings.failed_with_another(check.id(), class);
            } else if is_tested && valid == Validity::True {
                findings.passed(check.id(), class);
            } else {
                findings.skipped(check.id(), class, "no valid lane has tested it".to_owned());
            }
        }
    }
}

impl LaneSignature {
    /// Returns true if a failure with `signature` fails the check `id` of a preset.
    pub fn fails(signature: &str, id: &str) -> bool {
        let rule = signature.strip_prefix(Self::PREFIX).and_then(|it| it.split('.').next());
        let mut rules = ALL.iter().filter(|it| it.check.id() == id).flat_map(|it| it.rules);
        rules.any(|it| Some(it.name()) == rule)
    }
}
