//! Changes the voters of a dynamic metadata quorum (KIP-853).
//!
//! A leader describes its latest voters, even if they are not committed. A change is therefore
//! complete only once it is acknowledged, or rejected as redundant: the leader returns
//! `DUPLICATE_VOTER` and `VOTER_NOT_FOUND` only while no change is pending.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use history::operator::{OperatorGoal, OperatorValue, Quorum, Voter};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::add_raft_voter_request::Listener;
use kafka_protocol::messages::{AddRaftVoterRequest, RemoveRaftVoterRequest};
use tokio::sync::Mutex;
use uuid::Uuid;

use super::handle::{Operator, REQUEST_TIMEOUT, TIMEOUT_MS};
use crate::nodes::node::{CONTROLLER_PORT, NodeName};
use crate::probe::quorum::leader_response;
use crate::probe::send_once;

/// Keeps the requests of concurrent tracks in the order of their events.
static TURN: Mutex<()> = Mutex::const_new(());

impl Operator<'_> {
    /// Waits for a leader's description of the quorum, and records it.
    pub async fn describe_quorum(self) -> Result<Quorum> {
        self.retry(|| Box::pin(self.sample())).await
    }

    /// Fails unless the quorum keeps a majority with intact disks if `node` is removed from it or,
    /// with `stays`, remains a voter that never responds.
    pub async fn check_spare_voter(self, node: NodeName, stays: bool) -> Result<()> {
        ensure!(self.cluster.spec(node)?.role.is_controller(), "it is not a controller");
        let voters = self.describe_quorum().await?.voters;
        let others = voters.iter().filter(|it| it.id != node.id());
        let total = if stays { voters.len() } else { others.clone().count() };
        let is_intact =
            |it: &&Voter| self.on_disk(NodeName::new(it.id)).is_ok_and(|own| own == **it);
        let intact = others.filter(is_intact).count();
        ensure!(2 * intact > total, "only {intact} of {total} voters would remain");
        Ok(())
    }

    /// Removes `node` from the voters, or adds it with its current disk. Returns the new quorum.
    pub async fn set_voter(self, node: NodeName, is_voter: bool) -> Result<Quorum> {
        let own = &self.on_disk(node)?;
        self.reach(OperatorGoal::VoterChange, node, || Box::pin(self.converge(own, is_voter))).await
    }

    /// Kills a controller, and formats an empty disk with which it starts as an observer.
    pub async fn replace_controller(self, node: NodeName) -> Result<Voter> {
        let (cluster, spec) = (self.cluster, self.cluster.spec(node)?);
        cluster.erase_disk(spec).await?;
        cluster
            .format(spec, cluster.system_of(node).prepare_replacement(spec, cluster.nodes()))
            .await?;
        self.on_disk(node)
    }

    async fn converge(self, own: &Voter, is_voter: bool) -> Result<Quorum> {
        let quorum = self.sample().await?;
        // A node ID can be a voter only once, so its former disk must leave first.
        if let Some(former) = quorum.voters.iter().find(|it| it.id == own.id && *it != own) {
            self.change(quorum.leader, former, false).await?;
        }
        self.change(quorum.leader, own, is_voter).await?;
        let quorum = self.sample().await?;
        ensure!(quorum.voters.contains(own) == is_voter, "the voters are {:?}", quorum.voters);
        ensure!(is_voter || quorum.leader != own.id, "the removed voter is still the leader");
        Ok(quorum)
    }

    async fn sample(self) -> Result<Quorum> {
        let _turn = TURN.lock().await;
        let response =
            leader_response(self.cluster.nodes()).await.context("the quorum has no leader")?;
        let voters = response.current_voters.iter().map(|it| Voter {
            id: it.replica_id.0.cast_unsigned(),
            directory: URL_SAFE_NO_PAD.encode(it.replica_directory_id),
        });
        let quorum = Quorum {
            leader: response.leader_id.0.cast_unsigned(),
            epoch: response.leader_epoch,
            high_watermark: response.high_watermark,
            voters: voters.collect(),
        };
        self.record(OperatorValue::Quorum(quorum.clone()));
        Ok(quorum)
    }

    async fn change(self, leader: u32, voter: &Voter, adds: bool) -> Result<()> {
        let address = |id| self.cluster.spec(NodeName::new(id)).map(|it| it.address);
        let (leader, id) = (address(leader)?, voter.id.cast_signed());
        let directory = Uuid::from_slice(&URL_SAFE_NO_PAD.decode(&voter.directory)?)?;
        let _turn = TURN.lock().await;
        let response = if adds {
            let listener = Listener::default()
                .with_name("CONTROLLER".into())
                .with_host(address(voter.id)?.to_string().into())
                .with_port(CONTROLLER_PORT);
            let request = AddRaftVoterRequest::default()
                .with_cluster_id(None)
                .with_timeout_ms(TIMEOUT_MS)
                .with_voter_id(id)
                .with_voter_directory_id(directory)
                .with_listeners(vec![listener]);
            let response =
                send_once(leader, CONTROLLER_PORT, 0..=0, &request, REQUEST_TIMEOUT).await;
            response.map(|it| (it.error_code, it.error_message))
        } else {
            let request = RemoveRaftVoterRequest::default()
                .with_cluster_id(None)
                .with_voter_id(id)
                .with_voter_directory_id(directory);
            let response =
                send_once(leader, CONTROLLER_PORT, 0..=0, &request, REQUEST_TIMEOUT).await;
            response.map(|it| (it.error_code, it.error_message))
        };
        let error_code = response.as_ref().ok().map(|it| it.0);
        self.record(OperatorValue::VoterChange { voter: voter.clone(), adds, error_code });
        let (code, message) = response?;
        match ResponseError::try_from_code(code) {
            None | Some(ResponseError::DuplicateVoter | ResponseError::VoterNotFound) => Ok(()),
            Some(error) => bail!("{}: {}", wire::error_name(error), message.unwrap_or_default()),
        }
    }

    /// Reads the node's directory ID from `meta.properties`, as `kafka-metadata-quorum.sh` does.
    fn on_disk(self, node: NodeName) -> Result<Voter> {
        let spec = self.cluster.spec(node)?;
        let configs = self.cluster.system().settings(spec, self.cluster.nodes());
        let dirs = configs.get("metadata.log.dir").or(configs.get("log.dirs"));
        let dir = Path::new(dirs.and_then(|it| it.split(',').next()).unwrap_or_default());
        let text = fs::read_to_string(spec.dir.join(dir).join("meta.properties"));
        let text = text.context("cannot read its meta.properties")?;
        let directory = text.lines().find_map(|line| line.strip_prefix("directory.id="));
        let directory = directory.context("its meta.properties has no directory.id")?;
        Ok(Voter { id: node.id(), directory: directory.to_owned() })
    }
}
