//! The kinds of state that a cluster accumulates.

use std::ops::Range;

use kafka_protocol::messages::{ApiKey, ProducerId};

use crate::Fallible;
use crate::cluster::{Cluster, To};
use crate::requests::Producer;
use crate::session::OLD_OFFSET;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Segments,
    Epochs,
    Producers,
    AbortedTransactions,
    OpenTransactions,
    TransactionalIds,
    Groups,
    Topics,
    Users,
}

impl State {
    pub(crate) const ALL: [Self; 9] = [
        Self::Segments,
        Self::Epochs,
        Self::Producers,
        Self::AbortedTransactions,
        Self::OpenTransactions,
        Self::TransactionalIds,
        Self::Groups,
        Self::Topics,
        Self::Users,
    ];

    /// Returns its name, its smaller size, and the APIs that list it.
    const fn row(self) -> (&'static str, i64, &'static [ApiKey]) {
        use ApiKey::{DescribeProducers, ListGroups, ListTransactions};
        match self {
            Self::Segments => ("segments", 1_000, &[]),
            Self::Epochs => ("epochs", 400, &[]),
            Self::Producers => ("producers", 4_000, &[DescribeProducers]),
            Self::AbortedTransactions => ("aborted-transactions", 500, &[]),
            Self::OpenTransactions => {
                ("open-transactions", 500, &[DescribeProducers, ListGroups, ListTransactions])
            }
            Self::TransactionalIds => ("transactional-ids", 2_000, &[ListTransactions]),
            Self::Groups => ("groups", 2_000, &[ListGroups]),
            Self::Topics => ("topics", 500, &[]),
            Self::Users => ("users", 500, &[]),
        }
    }

    pub(crate) const fn name(self) -> &'static str {
        self.row().0
    }

    pub(crate) const fn size(self) -> i64 {
        self.row().1
    }

    pub(crate) const fn needed_by(self) -> &'static [ApiKey] {
        self.row().2
    }

    pub(crate) fn named(name: &str) -> Fallible<Self> {
        let names = Self::ALL.map(Self::name).join(", ");
        let found = Self::ALL.into_iter().find(|it| it.name() == name);
        Ok(found.ok_or_else(|| format!("unknown state `{name}`; expected one of {names}"))?)
    }

    /// Creates what a session needs.
    pub(crate) async fn prepare(self, cluster: &mut Cluster) -> Fallible {
        cluster.create(&["t".to_owned()], &[1, 2]).await?;
        cluster
            .create(&["__consumer_offsets", "__transaction_state"].map(str::to_owned), &[1])
            .await?;
        if self == Self::Segments {
            // Each batch then fills one.
            cluster.configure("segment.bytes", 200).await?;
        }
        for _ in 0..=OLD_OFFSET {
            cluster.produce(To::First, &Producer::PLAIN).await?;
        }
        Ok(())
    }

    /// Adds an item for each of `numbers`.
    pub(crate) async fn grow(self, cluster: &mut Cluster, numbers: Range<i64>) -> Fallible {
        for number in numbers {
            let name = format!("idle_{number}");
            match self {
                Self::Segments => cluster.produce(To::First, &Producer::PLAIN).await?,
                Self::Epochs if number % 2 == 0 => cluster.alternate_leaders().await?,
                Self::Epochs => {}
                Self::Producers => {
                    let id = ProducerId(1_000_000 + number);
                    cluster.produce(To::First, &Producer { name: None, id, epoch: 0 }).await?;
                }
                Self::AbortedTransactions => {
                    let producer = cluster.init_producer("aborting").await?;
                    cluster.produce_in_transaction(&producer).await?;
                    cluster.end_transaction(&producer, false).await?;
                }
                Self::OpenTransactions => {
                    let producer = cluster.init_producer(&name).await?;
                    cluster.produce_in_transaction(&producer).await?;
                    cluster.commit_in_transaction(&producer, &name).await?;
                }
                Self::TransactionalIds => drop(cluster.init_producer(&name).await?),
                Self::Groups => cluster.commit_offset(&name).await?,
                Self::Topics => drop(cluster.create(&[name], &[1]).await?),
                Self::Users => cluster.set_password(&name).await?,
            }
        }
        Ok(())
    }
}
