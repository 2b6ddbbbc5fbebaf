//! The pages of faults, anomalies, causes, risky states and Kafka configs.

use std::fmt::Write as _;

use checkers::{ANOMALIES, Class};
use checkers::{clause_of, definition_of};
use cluster::kafka::FAULT_FRIENDLY;
use cluster::relay::{ClientApi, ErrorCode, Message, Side};
use diagnosis::Cause;
use history::combination::{FollowerState, PartitionEvent};
use history::lane::Operation;
use history::risky_state::RiskyState;
use nemesis::{FaultKind, NodeTarget, PartitionKind};
use nemesis::{TARGETS, shape_meaning, step_syntax};

use super::{code, table};
use crate::cli::commands::lists::scheduling;

const SIDES: [Side; 2] = [Side::Requests, Side::Answers];

pub(super) fn faults() -> String {
    let mut text = String::from(
        "# Fault reference\n\n`highwater nemeses` prints these descriptions, and what this host \
         lacks for each fault. [The manual](../faults.md) explains schedules.\n\n## Faults\n\n\
         [Scenario steps](steps.md) has examples of the steps. The history records a fault's \
         effects, from which the checkers derive what it permits.\n",
    );
    for fault in FaultKind::all() {
        let spec = fault.spec();
        let limit = scheduling(fault).map_or_default(|limit| format!(" {limit}"));
        let _ = write!(text, "\n### {fault}\n\n{}{limit}\n\n", spec.sentence);
        let steps = step_syntax(fault);
        if !steps.is_empty() {
            let _ = writeln!(text, "- Steps: {}", code(steps));
        }
        let effects: Vec<String> = serde_json::from_value(serde_json::json!(spec.effects)).unwrap();
        let _ = writeln!(text, "- Effects: {}", code(effects));
    }
    let targets = TARGETS.iter().map(|(target, meaning)| [code([target]), (*meaning).to_owned()]);
    let shapes = PartitionKind::all()
        .map(|it| [code([it]), shape_meaning(it).to_owned(), it.min_nodes().to_string()]);
    let clients = ClientApi::rejectable()
        .map(|api| (api.to_string(), SIDES.map(|side| api.transient_errors(side))));
    let nodes = Message::rejectable()
        .map(|api| (api.to_string(), SIDES.map(|side| api.plausible_errors(side))));
    format!(
        "{text}\n## Targets\n\nWithout `--target`, a schedule chooses among the first {}.\n\n{}\n\
         ## Network partition shapes\n\nWithout `--network-partition`, a schedule chooses among \
         all that fit the cluster.\n\n{}\n## Errors for reject\n\n`highwater cluster step` accepts \
         any error code. A run with a verdict accepts only those that a correct node could \
         return.\n\nBetween clients and brokers:\n\n{}\nBetween nodes:\n\n{}",
        NodeTarget::USUAL.len(),
        table(["target", "selects"], targets),
        table(["shape", "separates", "minimum nodes"], shapes),
        errors(clients),
        errors(nodes)
    )
}

/// Formats the errors for the requests and responses of each API. APIs with equal errors share a
/// row.
fn errors(apis: impl Iterator<Item = (String, [Vec<ErrorCode>; 2])>) -> String {
    let mut rows: Vec<[String; 3]> = Vec::new();
    for (api, errors) in apis {
        let [requests, responses] = errors.map(code);
        match rows.iter_mut().find(|row| row[1] == requests && row[2] == responses) {
            Some(row) => row[0] = format!("{}, {api}", row[0]),
            None => rows.push([api, requests, responses]),
        }
    }
    table(["API", "`reject requests`", "`reject responses`"], rows)
}

pub(super) fn anomalies() -> String {
    let mut text = String::from(
        "# Anomalies\n\nThe anomalies that a [verdict](../verdict.md) can list, by class. Order \
         means offset order, ignoring gaps. An allowed anomaly is reported, but does not \
         invalidate the run.\n",
    );
    for class in Class::ALL {
        let names = ANOMALIES.iter().filter(|name| Class::of(name) == class);
        let rows = names.map(|name| {
            let [clause, definition] = [clause_of, definition_of].map(|of| of(name).unwrap());
            [code([name]), clause.to_owned(), definition.to_owned()]
        });
        let (initial, rest) = class.name().split_at(1);
        let rows = table(["anomaly", "in summaries", "definition"], rows);
        let _ = write!(text, "\n## {}{rest}\n\n{rows}", initial.to_uppercase());
    }
    text
}

pub(super) fn causes() -> String {
    let issues = campaign::known::built_in().unwrap();
    let rows = Cause::ALL.iter().map(|cause| {
        let id = cause.id();
        let mark = if issues.contains(&format!("signature = \"{id}\"")) { " *" } else { "" };
        let parent = cause.spec().parent.map_or_default(|it| format!("`{it}`"));
        [format!("`{id}`{mark}"), cause.meaning().to_owned(), parent]
    });
    format!(
        "# Causes\n\nThe causes that [`highwater explain`](../incidents.md#explain) can name. \
         Their ids are stable. \
         Those marked * match a current or fixed [defect in Apache Kafka](../findings.md), \
         which `highwater nightly known-issues` lists. A [parent](diagnosis.md#general-and-specific-causes) is \
         named if the evidence does not decide among its children.\n\n{}",
        table(["cause", "meaning", "parent"], rows)
    )
}

pub(super) fn risky_states() -> String {
    let risky_states = |is_listed: fn(RiskyState) -> bool| {
        let all = RiskyState::ALL.iter().filter(|it| is_listed(**it));
        let rows =
            all.map(|it| [code([it]), it.description().to_owned(), it.evidence().to_owned()]);
        table(["state", "meaning", "evidence"], rows)
    };
    let operations =
        Operation::ALL.iter().map(|it| [code([it.name()]), it.description().to_owned()]);
    let states = FollowerState::ALL.iter().map(|it| [code([it.name()]), it.meaning().to_owned()]);
    let events = PartitionEvent::ALL.iter().map(|it| [code([it.name()]), it.meaning().to_owned()]);
    format!(
        "# Risky states\n\nThe states in which replication or an application is at risk. A \
         [verdict](verdict.md#risky-states) lists those that its history shows. A node has \
         *failed* while a verified fault has it killed, stopped, paused or cut off from the active \
         controller.\n\n## Replication\n\n{}\n## Any broker\n\nThe default run aims at these on \
         [another system](../systems.md#the-default-run-on-another-broker).\n\n{}\n\
         ## Applications\n\nA kill, stop or partition counts \
         only if the application has had an output since the previous faults ended.\n\n{}\n## Operations\n\n\
         Each state of replication forms a [pair](verdict.md#risky-states) with each of these \
         requests of lanes.\n\n{}\n## Combinations\n\nEach state of a follower forms a \
         [combination](verdict.md#combinations) with each event, except that a lone leader has \
         no `election` or `reassignment`.\n\n{}\n{}",
        risky_states(RiskyState::is_of_replication),
        risky_states(RiskyState::is_black_box),
        risky_states(RiskyState::is_of_application),
        table(["operation", "request"], operations),
        table(["state", "evidence"], states),
        table(["event", "evidence"], events)
    )
}

pub(super) fn kafka_configs() -> String {
    let rows = |is_timeout: bool| {
        let configs = FAULT_FRIENDLY.iter().filter(|it| it.is_timeout == is_timeout);
        let rows = configs.map(|it| [&code([it.key]), it.kafka, it.rig, it.why].map(str::to_owned));
        table(["config", "Kafka's default", "the rig's value", "why"], rows)
    };
    format!(
        "# Kafka configs\n\nThe broker configs that the rig sets. `--system-config KEY=VALUE` \
         overrides any of them.\n\n## Timeouts\n\n`--stock-timeouts` restores Kafka's \
         defaults.\n\n{}\n## Other configs\n\n{}",
        rows(true),
        rows(false)
    )
}
