//! The bounds of the exhaustive searches. The number of states multiplies with each fault,
//! so a bound permits either a few faults of any kind or more of certain kinds.

use crate::cluster::Setup;
use crate::requests::Request::{Fence, Heartbeat, Reassign};
use crate::steps::Delivery::{LateResponse, Now};
use crate::steps::Exit;
use crate::steps::Kind::{
    self, BrokerMinIsr, CleanStop, DataLoss, Election, Fencing, Kill, LateAlter, LateFetch,
    LateMetadata, OtherRequest, Reassignment, Timeout, TopicMinIsr, Unregistration, Write,
};
use crate::steps::Step::{self, Alter, Append, Controller, Fetch};

pub(crate) const MAX_BUDGETS: usize = 3;

#[derive(Clone, Copy)]
pub(crate) struct Bound {
    pub(crate) name: &'static str,
    pub(crate) setup: Setup,
    /// The steps that lead to the first state.
    pub(crate) prefix: &'static [Step],
    /// How many steps of these kinds may follow, in any order and at any time.
    pub(crate) budgets: &'static [(u8, &'static [Kind])],
}

const ANY: &[Kind] = &[
    LateFetch,
    LateAlter,
    LateMetadata,
    Timeout,
    Fencing,
    CleanStop,
    Kill,
    DataLoss,
    Unregistration,
    TopicMinIsr,
    BrokerMinIsr,
    Reassignment,
    Election,
    OtherRequest,
];

const THREE: Setup = Setup::DEFAULT;
const TWO: Setup = Setup { replicas: &[0, 1], ..THREE };
const TWO_MIN_1: Setup = Setup { min_isr: 1, ..TWO };

/// With two replicas: a record is committed.
const COMMITTED: &[Step] = &[Append(0), Fetch(1, Now), Fetch(1, Now)];
/// The leader is about to propose adding broker 1 to the ISR.
const REJOINING: &[Step] = &[Controller(Fence(1)), Controller(Heartbeat(1)), Fetch(1, Now)];

pub(crate) const SMALL: &[Bound] = &[
    Bound { name: "any fault", setup: THREE, prefix: &[], budgets: &[(1, &[Write]), (1, ANY)] },
    Bound {
        name: "any fault with an ELR",
        setup: TWO,
        prefix: &[Controller(Fence(1))],
        budgets: &[(1, &[Write]), (1, ANY)],
    },
    Bound {
        name: "minimum ISR in an outage",
        setup: TWO,
        prefix: &[Controller(Fence(1)), Controller(Fence(0))],
        budgets: &[(1, &[Write]), (1, &[TopicMinIsr])],
    },
    Bound {
        name: "minimum ISR with late metadata",
        setup: TWO_MIN_1,
        prefix: &[Step::Lag(0)],
        budgets: &[(1, &[Write]), (1, &[TopicMinIsr]), (1, &[Timeout])],
    },
    Bound {
        name: "unregistration",
        setup: TWO,
        prefix: COMMITTED,
        budgets: &[(1, &[DataLoss]), (1, &[Unregistration])],
    },
    Bound {
        name: "late expansion",
        setup: TWO_MIN_1,
        prefix: REJOINING,
        budgets: &[(1, &[Write]), (1, &[LateAlter]), (1, &[Fencing])],
    },
    Bound {
        name: "divergence",
        setup: Setup { elr: false, ..TWO_MIN_1 },
        prefix: &[],
        budgets: &[(2, &[Write]), (2, &[Fencing])],
    },
    Bound {
        name: "divergent epochs",
        setup: TWO,
        prefix: &[Append(0), Controller(Fence(0)), Append(1)],
        budgets: &[(1, &[Write]), (1, &[Fencing])],
    },
    Bound {
        name: "stale high watermark",
        setup: THREE,
        prefix: &[Controller(Fence(2)), Append(0), Fetch(1, Now), Fetch(1, LateResponse)],
        budgets: &[(1, &[Fencing, DataLoss, Reassignment])],
    },
    Bound {
        name: "slow follower",
        setup: TWO_MIN_1,
        prefix: &[],
        budgets: &[(2, &[Write]), (2, &[Timeout]), (1, &[LateAlter])],
    },
    Bound {
        name: "slow follower below the minimum ISR",
        setup: TWO,
        prefix: &[],
        budgets: &[(2, &[Write]), (2, &[Timeout])],
    },
    Bound {
        name: "new leader",
        setup: THREE,
        prefix: &[
            Controller(Fence(2)),
            Append(0),
            Fetch(1, Now),
            Fetch(1, LateResponse),
            Controller(Fence(0)),
        ],
        budgets: &[(1, &[LateFetch, Election])],
    },
    Bound {
        name: "unfinished reassignment",
        setup: Setup { replicas: &[0], ..THREE },
        prefix: &[
            Controller(Reassign(&[0, 1, 2])),
            Fetch(1, Now),
            Alter(0, Now),
            Step::Stop(0, Exit::Killed),
        ],
        budgets: &[(1, &[Reassignment])],
    },
];

pub(crate) const LARGE: &[Bound] = &[
    Bound {
        name: "any two faults",
        setup: THREE,
        prefix: &[],
        budgets: &[(1, &[Write]), (2, ANY)],
    },
    Bound {
        name: "any two faults without the ELR",
        setup: Setup { elr: false, min_isr: 1, ..THREE },
        prefix: &[],
        budgets: &[(1, &[Write]), (2, ANY)],
    },
    Bound {
        name: "any two faults during an expansion",
        setup: TWO,
        prefix: REJOINING,
        budgets: &[(1, &[Write]), (2, ANY)],
    },
    Bound {
        name: "any fault with three records",
        setup: THREE,
        prefix: &[],
        budgets: &[(3, &[Write]), (1, ANY)],
    },
    Bound {
        name: "failovers",
        setup: TWO,
        prefix: &[],
        budgets: &[(3, &[Write]), (4, &[Fencing])],
    },
    Bound {
        name: "reassignments",
        setup: TWO,
        prefix: COMMITTED,
        budgets: &[(2, &[Reassignment]), (2, &[Fencing, DataLoss])],
    },
    Bound {
        name: "late messages",
        setup: TWO_MIN_1,
        prefix: REJOINING,
        budgets: &[
            (1, &[Write]),
            (2, &[LateAlter, LateFetch, LateMetadata]),
            (1, &[Fencing, Timeout, Kill]),
        ],
    },
];
