//! Sends SIGKILL just before or after a file system call. Healed by restarting the node.

use cluster::Side;
use history::Effect;
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;

use super::at_call::{AtCalls, Strike, named_side};
use crate::form::{StepForm, makes};
use crate::spec::{FaultSpec, HealedBy, LastResort, Needs, Victims};

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "crash-at",
    heal_name: "start",
    sentence: "SIGKILL the node just before or after it creates, syncs, renames, truncates or \
        unlinks a file (namespaces only). Healed by restarting it.",
    effects: &[Effect::Crash],
    needs: Needs::FileCalls,
    victims: Victims::Target,
    healed_by: HealedBy::Nodes,
    steps: &[StepForm {
        pattern: "crash NODES SIDE CALL of FILE",
        read: |places| {
            let (side, call) = named_side(places)?;
            if side == Side::During {
                return Err(
                    "`during` is valid only in `power-off NODES during sync of FILE`".to_owned()
                );
            }
            let named = (call, Strike::Kill(side));
            makes(|step| AtCalls::new(step.nodes(), Some(named), draw, step.seed))
        },
    }],
    by_schedule: Some(|schedule| {
        let nodes = schedule.nodes()?;
        Ok(Box::new(AtCalls::new(nodes, None, draw, schedule.rng.random())))
    }),
    last_resort: LastResort::WholeCluster,
};

fn draw(rng: &mut ChaCha8Rng) -> Strike {
    Strike::Kill(if rng.random() { Side::Before } else { Side::After })
}
