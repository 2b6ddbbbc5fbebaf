//! Checks a preferred leader election for all partitions, as operators run after a restart
//! (KIP-460).

use cluster::probe::METADATA_VERSIONS;
use kafka_protocol::ResponseError as Error;
use kafka_protocol::messages::{ElectLeadersRequest, MetadataRequest};

use super::attempt::Attempt;
use super::exchange::TIMEOUT_MS;
use super::observation::Abort;
use super::topics::ELECT;

/// Triggers the election and checks the resulting leaders. Leaders move, so no other suite may run
/// concurrently.
pub(super) async fn ask(attempt: &mut Attempt) -> Result<(), Abort> {
    let check = "elect-all-preferred";
    let by = attempt.anybody();
    let before = electable(attempt, check, &by).await?;
    let request =
        ElectLeadersRequest::default().with_topic_partitions(None).with_timeout_ms(TIMEOUT_MS);
    let response = attempt.send(check, &by, ELECT, &request).await?;
    attempt.code(check, &by, None, response.error_code)?;
    let said = response.replica_election_results.iter().flat_map(|topic| &topic.partition_result);
    // The response must omit partitions that need no election.
    let needless = said.filter(|one| one.error_code == Error::ElectionNotNeeded.code()).count();
    attempt.compare(check, &by, &0, &needless);
    // A replica that joined the ISR after the election was not eligible.
    let remaining = async |attempt: &Attempt| {
        let mut remaining = electable(attempt, check, &by).await?;
        remaining.retain(|partition| before.contains(partition));
        Ok(remaining)
    };
    attempt.eventually(check, &by, &Vec::<String>::new(), remaining).await
}

/// Returns the partitions whose preferred replica is in the ISR but is not the leader.
async fn electable(attempt: &Attempt, check: &'static str, by: &str) -> Result<Vec<String>, Abort> {
    let all = MetadataRequest::default().with_topics(None);
    let known = attempt.send(check, by, METADATA_VERSIONS, &all).await?;
    let mut others = Vec::new();
    for topic in &known.topics {
        let name = topic.name.as_ref().map(|name| name.0.to_string()).unwrap_or_default();
        others.extend(topic.partitions.iter().filter_map(|one| {
            let preferred = one.replica_nodes.first()?;
            let is_other = one.isr_nodes.contains(preferred) && one.leader_id != *preferred;
            is_other.then(|| format!("{name}-{}", one.partition_index))
        }));
    }
    Ok(others)
}
