//! Finds the differences between two runs of one lane.
//!
//! The runs are compared step by step. A difference does not end the comparison, unless the lanes
//! may have another state afterwards: if a write had another error, offset or epoch, the lanes sent
//! other requests, or the topics have other configs. Anything after that would only repeat this
//! difference. For the same reason, such a field hides the others of its response.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use history::head_if_longer;
use history::lane::{LanePlan, Response, ResponseBody, StepResponses};
use serde::Serialize;
use serde_json::{Value as Json, json};

use super::normalize::Normalizer;

/// Stands for the API in the differences of a whole lane.
pub(super) const LANE: &str = "lane";
pub(super) const VERDICT: &str = "verdict";
/// Stands for the field if one side has no fields.
pub(super) const RESPONSE: &str = "response";
/// Stands for the field if only one side has a config as an override of the topic.
const OVERRIDES: &str = "topic overrides";
/// The `config_source` of such a config.
const TOPIC_SOURCE: i64 = 1;
const UNSUPPORTED: [&str; 2] = ["unsupported", "UNSUPPORTED_VERSION"];
/// The endings of the fields whose values depend on the length of a lane.
const COUNTERS: [&str; 5] = ["offset", "watermark", "generation_id", "sequence", "epoch"];
const MAX_VALUE_CHARS: usize = 100;

/// What one run recorded of a lane.
#[derive(Clone, Debug, Default)]
pub(super) struct Recorded {
    pub(super) steps: Vec<StepResponses>,
    /// The ID of the first record that was sent with each timestamp.
    pub(super) sent_times: BTreeMap<i64, u32>,
    pub(super) verdict: Option<LaneVerdict>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum LaneVerdict {
    Valid,
    Unknown,
    /// The signatures of the lane's failures.
    Failed(BTreeSet<String>),
}

impl fmt::Display for LaneVerdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Valid => f.write_str("valid"),
            Self::Unknown => f.write_str("unknown"),
            Self::Failed(signatures) => f.write_str(&Vec::from_iter(signatures.clone()).join(", ")),
        }
    }
}

/// What all occurrences of a difference have in common.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(in super::super) struct Key {
    pub(in super::super) api: String,
    /// The path of the field, without the positions in lists.
    pub(in super::super) field: String,
    pub(in super::super) values: [String; 2],
}

impl Key {
    fn new(api: &str, field: &str, values: [String; 2]) -> Self {
        Self { api: api.to_owned(), field: field.to_owned(), values }
    }

    pub(super) fn is_unsupported(&self) -> bool {
        self.values.iter().any(|it| UNSUPPORTED.contains(&it.as_str()))
    }

    /// Returns true if neither system has a value, because both were still changing.
    pub(in super::super) fn is_undecided(&self) -> bool {
        self.values[0] == self.values[1]
    }

    /// Returns a number if the other fields of the response, and those of higher ranks, may follow
    /// from this one.
    fn rank(&self) -> Option<usize> {
        let mut endings = [RESPONSE, OVERRIDES, "error_code"].into_iter().chain(COUNTERS);
        endings.position(|ending| self.field.ends_with(ending))
    }
}

/// The first occurrence of a difference in a lane.
#[derive(Clone, Debug)]
pub(in super::super) struct Found {
    pub(in super::super) key: Key,
    /// The lane up to the step with the difference.
    pub(super) prefix: LanePlan,
    /// The state in which a wait ended.
    pub(super) detail: Option<String>,
    /// A key for each signature, if the lane has failed on one system and is valid on the other.
    parts: Vec<Key>,
}

impl Found {
    /// Splits a verdict with several signatures, if the lane is valid on the other system. Each
    /// combination would otherwise be a difference of its own, and shrink badly.
    pub(super) fn by_signature(self) -> Vec<Self> {
        if self.parts.is_empty() {
            return vec![self];
        }
        self.parts
            .iter()
            .map(|key| Self { key: key.clone(), parts: Vec::new(), ..self.clone() })
            .collect()
    }

    /// Returns `FIELD=VALUE` for the arguments and configs of the steps, and `restart` after one.
    pub(in super::super) fn conditions(&self) -> BTreeSet<String> {
        fn add(name: &str, value: &Json, all: &mut BTreeSet<String>) {
            match value {
                Json::Object(fields) => fields.iter().for_each(|(name, it)| add(name, it, all)),
                Json::Array(entries) => entries.iter().for_each(|it| add(name, it, all)),
                _ => drop(all.insert(format!("{name}={}", text(value)))),
            }
        }
        let mut all = BTreeSet::from_iter((self.prefix.phases.len() > 1).then(|| "restart".into()));
        for step in self.prefix.phases.iter().flatten() {
            add("", &json!(step), &mut all);
            all.extend(step.configs().iter().map(|(name, value)| format!("{name}={value}")));
        }
        all
    }
}

#[derive(Debug, Default)]
pub(super) struct LaneComparison {
    pub(super) found: Vec<Found>,
    /// The number of compared pairs of responses, by API.
    pub(super) responses: BTreeMap<String, usize>,
    pub(super) compared_steps: usize,
    pub(super) steps: usize,
}

pub(super) fn compare_lane(plan: &LanePlan, mut runs: [Recorded; 2]) -> LaneComparison {
    for Recorded { steps, sent_times, .. } in &mut runs {
        let mut normalizer = Normalizer::new(&plan.name, sent_times);
        for step in steps.iter_mut() {
            normalizer.step(step);
        }
    }
    let steps = plan.phases.iter().map(Vec::len).sum();
    let mut result = LaneComparison { steps, ..LaneComparison::default() };
    let positions = plan.phases.iter().enumerate();
    let positions = positions.flat_map(|(phase, it)| (0..it.len()).map(move |step| (phase, step)));
    for (index, (phase, step)) in positions.enumerate() {
        let pair = runs.each_ref().map(|run| run.steps.get(index));
        let detail = pair.iter().flatten().find_map(|it| it.unsettled.clone());
        let (keys, has_diverged) = match pair {
            [Some(one), Some(other)] if detail.is_none() => {
                result.compared_steps += 1;
                compare_step([&one.responses, &other.responses], &mut result.responses)
            }
            _ => (vec![Key::new(LANE, "state", pair.map(|it| state(it).to_owned()))], true),
        };
        for key in keys {
            if result.found.iter().all(|it| it.key != key) {
                let mut prefix = plan.clone();
                prefix.phases.truncate(phase + 1);
                prefix.phases[phase].truncate(step + 1);
                result.found.push(Found { key, prefix, detail: detail.clone(), parts: Vec::new() });
            }
        }
        if has_diverged {
            break;
        }
    }
    if let [Some(one), Some(other)] = runs.map(|run| run.verdict)
        && one != other
    {
        let key = Key::new(LANE, VERDICT, [one.to_string(), other.to_string()]);
        let parts = split(&key, [one, other]);
        result.found.push(Found { key, prefix: plan.clone(), detail: None, parts });
    }
    result
}

/// Returns the [`Found::parts`] of the `key` of two different `verdicts`.
fn split(key: &Key, verdicts: [LaneVerdict; 2]) -> Vec<Key> {
    let (side, signatures) = match verdicts {
        [LaneVerdict::Failed(signatures), LaneVerdict::Valid] => (0, signatures),
        [LaneVerdict::Valid, LaneVerdict::Failed(signatures)] => (1, signatures),
        _ => return Vec::new(),
    };
    let part = |signature| {
        let mut part = key.clone();
        part.values[side] = signature;
        part
    };
    signatures.into_iter().map(part).collect()
}

const fn state(step: Option<&StepResponses>) -> &'static str {
    match step {
        None => "not reached",
        Some(StepResponses { unsettled: Some(_), .. }) => "unsettled",
        Some(_) => "settled",
    }
}

/// Returns the differences, and true if the lanes may have other states afterwards.
fn compare_step(sides: [&[Response]; 2], counts: &mut BTreeMap<String, usize>) -> (Vec<Key>, bool) {
    let mut keys = Vec::new();
    for index in 0..sides[0].len().max(sides[1].len()) {
        let has_later_write =
            || sides.iter().flat_map(|it| it.iter().skip(index)).any(|it| it.is_write);
        let pair = sides.map(|side| side.get(index));
        let (one, other) = match pair {
            [Some(one), Some(other)] if one.api == other.api => (one, other),
            _ => {
                keys.extend(unmatched(pair));
                return (keys, has_later_write());
            }
        };
        *counts.entry(one.api.clone()).or_default() += 1;
        let mut found = Vec::new();
        match [&one.body, &other.body] {
            [ResponseBody::Fields(first), ResponseBody::Fields(second)] => {
                diff("", [first, second], &mut |field, values| {
                    found.push(Key::new(&one.api, field, values));
                });
            }
            [ResponseBody::Unsupported, ResponseBody::Unsupported] => {}
            bodies => found.push(Key::new(&one.api, RESPONSE, bodies.map(|it| kind(it).into()))),
        }
        let rank = found.iter().filter_map(Key::rank).min();
        let has_other_configs = found.iter().any(|it| it.field == OVERRIDES);
        keys.extend(found.into_iter().filter(|it| rank.is_none() || it.rank() == rank));
        if has_other_configs || (rank.is_some() && has_later_write()) {
            return (keys, true);
        }
    }
    (keys, false)
}

const fn kind(body: &ResponseBody) -> &'static str {
    match body {
        ResponseBody::Fields(_) => "received",
        ResponseBody::Unsupported => UNSUPPORTED[0],
        ResponseBody::Missing => "missing",
    }
}

/// Describes a response for which the other lane sent no request.
fn unmatched(pair: [Option<&Response>; 2]) -> Option<Key> {
    let lacks_support =
        |side: &usize| pair[*side].is_some_and(|it| it.body == ResponseBody::Unsupported);
    let side = (0..2).find(lacks_support).or_else(|| (0..2).find(|side| pair[*side].is_some()))?;
    let response = pair[side]?;
    let other = if lacks_support(&side) { "received" } else { "not requested" };
    let values = [0, 1].map(|it| if it == side { kind(&response.body) } else { other }.to_owned());
    Some(Key::new(&response.api, RESPONSE, values))
}

/// Reports the path and the values of each unequal field.
fn diff(path: &str, pair: [&Json; 2], report: &mut impl FnMut(&str, [String; 2])) {
    match pair {
        [one, other] if one == other => {}
        [Json::Object(one), Json::Object(other)] => {
            for name in one.keys().chain(other.keys().filter(|it| !one.contains_key(*it))) {
                let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
                diff(&path, pair.map(|it| &it[name]), report);
            }
        }
        [Json::Array(one), Json::Array(other)] if path.ends_with("configs") => {
            let names: BTreeSet<_> = one.iter().chain(other).map(|it| text(&it["name"])).collect();
            for name in names {
                let path = format!("{path}[{name}]");
                match [one, other].map(|all| all.iter().find(|it| it["name"] == name)) {
                    [Some(one), Some(other)] => diff_config(&path, [one, other], report),
                    found => {
                        report(&path, found.map(|it| it.map_or("absent", |_| "present").into()));
                    }
                }
            }
        }
        [Json::Array(one), Json::Array(other)]
            if one.len() == other.len() && one.iter().all(Json::is_object) =>
        {
            one.iter().zip(other).for_each(|(one, other)| diff(path, [one, other], report));
        }
        _ => match pair.map(Json::as_i64) {
            [Some(one), Some(other)] if COUNTERS.iter().any(|it| path.ends_with(it)) => {
                report(path, relative(one, other));
            }
            _ => report(path, pair.map(text)),
        },
    }
}

/// Formats two counters such that they do not depend on the lane. A negative one means none.
fn relative(one: i64, other: i64) -> [String; 2] {
    if one >= 0 && other >= 0 {
        return ["n".to_owned(), format!("n{:+}", other - one)];
    }
    [one, other].map(|it| if it < 0 { it.to_string() } else { "n".to_owned() })
}

/// Reports only the first unequal field of a config, because the later ones follow from it.
fn diff_config(path: &str, pair: [&Json; 2], report: &mut impl FnMut(&str, [String; 2])) {
    let is_override = pair.map(|it| it["config_source"] == TOPIC_SOURCE);
    let unequal = ["value", "config_source"].into_iter().find(|it| pair[0][it] != pair[1][it]);
    if is_override[0] != is_override[1] {
        report(OVERRIDES, is_override.map(|it| if it { "more" } else { "fewer" }.to_owned()));
    } else if let Some(name) = unequal {
        diff(&format!("{path}.{name}"), pair.map(|it| &it[name]), report);
    } else {
        diff(path, pair, report);
    }
}

fn text(value: &Json) -> String {
    let text = match value {
        Json::String(text) if !text.is_empty() => text.clone(),
        Json::Array(entries) if entries.iter().any(Json::is_object) => {
            format!("a list of {}", entries.len())
        }
        Json::Object(_) => "present".to_owned(),
        _ => value.to_string(),
    };
    match head_if_longer(&text, MAX_VALUE_CHARS) {
        Some(head) => {
            // Two long values must not look equal.
            let sum =
                text.bytes().fold(0_u32, |sum, it| sum.wrapping_mul(31).wrapping_add(it.into()));
            format!("{head}... ({} bytes, sum {sum:08x})", text.len())
        }
        None => text,
    }
}
