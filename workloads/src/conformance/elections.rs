//! Checks a preferred leader election for all partitions, as operators run after a restart
//! (KIP-460).

use kafka_protocol::ResponseError as Error;
use wire::{requests, versions};

use super::attempt::Attempt;
use super::exchange::TIMEOUT_MS;
use super::observation::Abort;

/// Triggers the election and checks the resulting leaders. Leaders move, so no other suite may run
/// concurrently.
pub(super) async fn run(attempt: &mut Attempt) -> Result<(), Abort> {
    let check = "elect-all-preferred";
    let broker = attempt.any_broker();
    let before = electable(attempt, check, &broker).await?;
    let request = requests::elect_leaders(None, TIMEOUT_MS);
    let response = attempt.send(check, &broker, versions::ELECT_LEADERS, &request).await?;
    attempt.code(check, &broker, None, response.error_code)?;
    let results =
        response.replica_election_results.iter().flat_map(|topic| &topic.partition_result);
    // The response must omit partitions that need no election.
    let needless =
        results.filter(|entry| entry.error_code == Error::ElectionNotNeeded.code()).count();
    attempt.compare(check, &broker, &0, &needless);
    // Check only partitions that were electable before the request, since a preferred replica may
    // have joined the ISR afterwards.
    let remaining = async |attempt: &Attempt| {
        let mut remaining = electable(attempt, check, &broker).await?;
        remaining.retain(|partition| before.contains(partition));
        Ok(remaining)
    };
    attempt.eventually(check, &broker, &Vec::<String>::new(), remaining).await
}

/// Returns the partitions whose preferred replica is in the ISR but is not the leader.
async fn electable(
    attempt: &Attempt,
    check: &'static str,
    broker: &str,
) -> Result<Vec<String>, Abort> {
    let all = requests::metadata_of_all_topics();
    let known = attempt.send(check, broker, versions::METADATA, &all).await?;
    let mut others = Vec::new();
    for topic in &known.topics {
        let name = topic.name.as_ref().map_or_default(|name| name.0.to_string());
        others.extend(topic.partitions.iter().filter_map(|entry| {
            let preferred = entry.replica_nodes.first()?;
            let is_other = entry.isr_nodes.contains(preferred) && entry.leader_id != *preferred;
            is_other.then(|| format!("{name}-{}", entry.partition_index))
        }));
    }
    Ok(others)
}
