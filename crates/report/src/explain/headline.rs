//! Decides the first sentences of an overview, and then words them.
//!
//! They state only what the files show. They reassure only if the tables of offsets are complete, and
//! then only about the recognized lines. What no file can show belongs in `limits.rs`.

use std::collections::BTreeSet;

use diagnosis::overview::{Examined, Impact, Missing, Overview};
use diagnosis::{Condition, Period, Severity};
use history::source::printable;

use super::health::{self, counted, names};
use super::{clients, repeating};

/// The result of files without an alarm. The first one that applies is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Calm {
    TopicDeleted,
    ForeignProtocol,
    RetriableErrors,
    /// The files end during a retry or a restart.
    Undecided,
    Unexplained,
    Lag(i64),
    NoKnownLine,
    /// A table of offsets lacks a value, or a broker's log is missing.
    Incomplete,
    /// With `has_tails`, replicas discarded records that were not fully replicated.
    Changes {
        partitions: usize,
        has_tails: bool,
    },
    RoutineEvents,
    OpenTransactions,
    NoClientFailure,
    NoHarm,
    /// Every line was recognized.
    Nothing,
}

/// Names the logs without which whole partitions may be absent from the tables.
fn missing_logs(examined: &Examined) -> Option<String> {
    if !examined.has_logs {
        None
    } else if examined.has_role_changes {
        let kinds = [
            (&examined.missing_nodes, "are not among the files"),
            (&examined.incomplete_nodes, "end before the others"),
            (&examined.late_nodes, "begin in the middle of a startup"),
        ];
        let (nodes, reason) = kinds.into_iter().find(|it| !it.0.is_empty())?;
        Some(format!("The logs of {} {reason}.", names(nodes)))
    } else {
        Some(
            "They have no leader's offsets, which are in each broker's state-change.log."
                .to_owned(),
        )
    }
}

impl Calm {
    fn of(overview: &Overview) -> Self {
        let has = |condition| overview.unhealthy.iter().any(|it| it.condition == condition);
        let (examined, other) = (&overview.examined, overview.other_lines.as_ref());
        let has_retries = overview.clients.iter().any(|it| it.impact != Impact::InitialPosition);
        let has_tails = overview.partitions.iter().any(|it| !it.at_risk.is_empty());
        let lag = examined.max_consumer_lag.unwrap_or(0);
        let cases = [
            (has(Condition::TopicDeleted), Self::TopicDeleted),
            (has(Condition::ForeignProtocol), Self::ForeignProtocol),
            (has_retries, Self::RetriableErrors),
            (overview.unhealthy.iter().any(Period::is_undecided), Self::Undecided),
            (overview.log_entries.unexplained.iter().any(|it| !it.is_foreign), Self::Unexplained),
            (lag > 0, Self::Lag(lag)),
            (other.is_some_and(|it| it.recognized == 0), Self::NoKnownLine),
            (!overview.missing.is_empty() || missing_logs(examined).is_some(), Self::Incomplete),
            (
                !overview.partitions.is_empty(),
                Self::Changes { partitions: overview.partitions.len(), has_tails },
            ),
            (!overview.unhealthy.is_empty(), Self::RoutineEvents),
            (!overview.open_transactions.is_empty(), Self::OpenTransactions),
            (!examined.has_broker_files, Self::NoClientFailure),
            (other.is_some() || !overview.log_entries.unexplained.is_empty(), Self::NoHarm),
        ];
        cases.into_iter().find(|it| it.0).map_or(Self::Nothing, |it| it.1)
    }

    fn sentence(self, overview: &Overview, files: &str) -> String {
        let examined = &overview.examined;
        let is_complete =
            overview.other_lines.is_none() && overview.log_entries.unexplained.is_empty();
        let scope = if is_complete { "" } else { " in the recognized lines" };
        let nothing = if examined.skipped_text.is_empty() {
            "Nothing found in the broker files"
        } else {
            "The broker files that were read show nothing"
        };
        let finding = match self {
            Self::TopicDeleted => format!("the deletion of a topic, but no failure{scope}"),
            Self::ForeignProtocol => {
                format!("connections that used another protocol, but no failure of a node{scope}")
            }
            Self::RetriableErrors => {
                let errors = clients::impacts(overview, false);
                format!("retriable errors ({errors}), but not whether the retries succeeded")
            }
            Self::Undecided => "a retry or a restart, but not whether it was a failure".to_owned(),
            Self::Unexplained => "no known failure. Read the unexplained entries below".to_owned(),
            Self::Incomplete if overview.missing.iter().any(|it| it.has_failure) => {
                "a change of leadership, and cannot rule out a loss".to_owned()
            }
            Self::Incomplete => format!("no failure{scope}, but cannot rule out a loss"),
            Self::Changes { partitions, has_tails } => {
                let condition = if has_tails { " if all producers use acks=all" } else { "" };
                format!(
                    "{} with changes, but no sign of harm{condition}",
                    counted(partitions, "partition")
                )
            }
            Self::RoutineEvents => format!("only routine events{scope}"),
            Self::OpenTransactions if is_complete => {
                return format!("{nothing}, except transactions that may be in progress.");
            }
            Self::OpenTransactions => "transactions that may be in progress".to_owned(),
            Self::Lag(lag) => format!("a consumer lag of up to {lag}, but not whether it grows"),
            Self::NoKnownLine => "no warning, error or known message of Kafka".to_owned(),
            Self::NoClientFailure => format!("no failed write, lost position or eviction{scope}"),
            Self::NoHarm => format!("no sign of harm{scope}"),
            Self::Nothing => {
                let absent = match (examined.has_logs, examined.events) {
                    (false, 0)
                        if overview.replicas.is_empty() && examined.has_transaction_search =>
                    {
                        "hanging transaction"
                    }
                    (false, 0) => "divergence, hole, bad CRC or open transaction",
                    (false, _) => "unhealthy partition, group or quorum",
                    (true, _) => {
                        "error, election, ISR shrink, truncation, offline period or early deletion"
                    }
                };
                return format!("{nothing}: no {absent}.");
            }
        };
        format!("{files} show {finding}.")
    }
}

pub(super) fn headline(overview: &Overview) -> String {
    let examined = &overview.examined;
    let has_clients = examined.client_logs > 0
        || !overview.clients.is_empty()
        || examined.has_loss_only_in_clients;
    let files = match (examined.has_broker_files, has_clients) {
        (true, true) => "Broker files and client logs",
        (false, true) => "Client logs",
        (_, false) => "Broker files",
    };
    if let Some(sentence) =
        other_products(examined).filter(|_| !examined.has_broker_files && !has_clients)
    {
        return [sentence]
            .into_iter()
            .chain(skipped(&examined.skipped_text))
            .collect::<Vec<_>>()
            .join(" ");
    }
    let alarms = alarms(overview);
    let result = if alarms.is_empty() {
        Calm::of(overview).sentence(overview, files)
    } else {
        format!("{files} show {}.", alarms.join("; "))
    };
    let logs = missing_logs(examined).filter(|_| alarms.is_empty());
    let others = [
        health::outcome(overview),
        in_headline(overview).map(|it| it.summary.clone()).or(logs),
        other_products(examined),
        unattributed(&examined.unattributed_logs).filter(|_| alarms.is_empty()),
        skipped(&examined.skipped_text),
    ];
    [result].into_iter().chain(others.into_iter().flatten()).collect::<Vec<_>>().join(" ")
}

/// Returns the missing offset that the headline names, unless it reports records.
pub(super) fn in_headline(overview: &Overview) -> Option<&Missing> {
    overview.missing.first().filter(|_| overview.severity() < Some(Severity::AtRisk))
}

fn other_products(examined: &Examined) -> Option<String> {
    let first = printable(examined.other_products.keys().next()?);
    let products: BTreeSet<&str> = examined.other_products.values().map(String::as_str).collect();
    let products = printable(&Vec::from_iter(products).join(" and "));
    let files = match examined.other_products.len() {
        1 => format!("{first} is a log"),
        count => format!("{first} and {} are logs", counted(count - 1, "other file")),
    };
    Some(format!(
        "{files} of {products}, and not of Kafka. Highwater does not support such logs, and cannot \
         tell whether they show a failure."
    ))
}

fn unattributed(files: &[String]) -> Option<String> {
    let others = match files.len() {
        ..=1 => String::new(),
        count => format!(" or {}", counted(count - 1, "other file")),
    };
    Some(format!(
        "No line of {}{others} is recognizably from a Kafka broker or client, so another product \
         may have written it.",
        printable(files.first()?)
    ))
}

fn skipped(files: &[String]) -> Option<String> {
    let first = printable(files.first()?);
    Some(match files.len() {
        1 => format!("The text file {first} was not read."),
        count => format!("{count} text files were not read, starting with {first}."),
    })
}

fn alarms(overview: &Overview) -> Vec<String> {
    let parts = [
        (Severity::Lost, "with lost or damaged records"),
        (Severity::AtRisk, "with records at risk"),
        (Severity::Unavailable, "with an outage"),
        (Severity::Degraded, "with unhealthy replicas"),
    ];
    let parts = parts.into_iter().filter_map(|(severity, text)| {
        let count = overview.partitions.iter().filter(|it| it.severity == severity).count();
        (count > 0).then(|| format!("{} {text}", counted(count, "partition")))
    });
    let clients = Some(clients::impacts(overview, true)).filter(|it| !it.is_empty());
    parts.chain(clients).chain(health::alarms(overview)).chain(repeating::alarm(overview)).collect()
}
