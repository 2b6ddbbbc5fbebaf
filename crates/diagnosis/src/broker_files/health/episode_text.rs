//! Words the episodes that are about a topic, a transaction, a log or a connection, and not about
//! the health of the node that logs them, and the stalls that lines state.

use history::broker::BrokerEvent;
use history::{Complaint, OFFSETS_TOPIC, Symptom, TRANSACTIONS_TOPIC};

use super::period::subject;
use crate::finding::duration;

/// Returns what depends on an internal topic, and the config of its replication factor.
fn internal_topic(topic: &str) -> Option<(&'static str, &'static str)> {
    Some(match topic {
        OFFSETS_TOPIC => ("consumer group", "offsets.topic.replication.factor"),
        TRANSACTIONS_TOPIC => ("transaction", "transaction.state.log.replication.factor"),
        "__share_group_state" => {
            ("share group", "share.coordinator.state.topic.replication.factor")
        }
        _ => return None,
    })
}

/// Says what happened to the node for `ms`.
pub(super) fn stall(event: &BrokerEvent, complaint: &Complaint, ms: u64) -> String {
    let predicate = match complaint.symptom {
        Symptom::ZookeeperUnreachable => "was paused or cut off from ZooKeeper",
        Symptom::NoQuorum => "was paused or cut off from a majority of the voters",
        Symptom::ControllerOverloaded => "was stuck in one event of the controller",
        _ => complaint.meaning.as_deref().unwrap_or("stalled"),
    };
    let name = complaint.subject.clone().unwrap_or_else(|| subject(&event.node));
    let partition = event.partition.as_ref().map_or_default(|it| format!(" of {it}"));
    format!("{name} {predicate}{partition} for {}", duration(ms))
}

/// `times` is empty, or as in ` 3 times in 2 min`. Returns `None` for any other symptom.
pub(super) fn describe(first: &BrokerEvent, complaint: &Complaint, times: &str) -> Option<String> {
    let Complaint { symptom, subject: name, meaning, number, .. } = complaint;
    let (node, name) = (subject(&first.node), name.as_deref());
    let effect = name.and_then(internal_topic).map_or_else(String::new, |(user, config)| {
        format!(", so no {user} can work. See {config}")
    });
    Some(match symptom {
        Symptom::TooFewBrokers => {
            let topic = name.map_or("A new topic".to_owned(), |name| format!("Topic {name}"));
            format!("{topic} {}{effect}", meaning.as_ref()?)
        }
        Symptom::ExpansionRejected => format!(
            "{} could not join the ISR of {} yet{}{}. Such a rejection refuses no write",
            number.map_or("A replica".to_owned(), |id| format!("n{id}")),
            first.partition.as_ref()?,
            if times.is_empty() { String::new() } else { format!(",{times}") },
            meaning.as_ref().map_or_default(|it| format!(": {it}"))
        ),
        Symptom::TopicRequested => {
            format!("Topic {} was requested{times} and not created in that time{effect}", name?)
        }
        Symptom::TransactionTimedOut => format!(
            "{node} aborted a transaction of {} at its timeout (transaction.timeout.ms){times}, so \
             its records are never read with read_committed",
            name?
        ),
        Symptom::ForeignProtocol => format!(
            "{node} closed a connection{times}, because it used {}. Check what else connects to \
             that port, and its security.protocol",
            meaning.as_ref()?
        ),
        Symptom::StrayLog | Symptom::ReassignedLog => format!(
            "{node} set {} aside as a stray log{}{}",
            first.partition.as_ref()?,
            match number {
                Some(end @ 1..) => format!(", with records up to offset {end}"),
                _ => String::new(),
            },
            meaning.as_ref().map_or_default(|it| format!(", because {it}"))
        ),
        _ => return None,
    })
}
