//! Sends SIGKILL just before or after a file system call. Healed by restarting the node.

use cluster::Side;
use history::Effect;
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;

use super::at_call::{AtCallArgs, CallAction, named_side};
use crate::fault::form::StepForm;
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "crash-at",
    heal_name: "start",
    sentence: "SIGKILL the node just before or after it creates, syncs, renames, truncates or \
        unlinks a file. Healed by restarting it. A schedule prefers the file types and calls with \
        the fewest crashes so far in the run. If none of the selected calls recurs, the node is \
        restarted and killed during startup. To test recovery, one in three crashed nodes is \
        killed again at a random call during startup. In plans with `power-off`, half of these \
        crashes also lose power.",
    effects: &[Effect::Crash],
    needs: Needs::FileCalls,
    victims: Victims::Target,
    healed_by: HealedBy::Nodes("start"),
    steps: &[StepForm {
        pattern: "crash NODES SIDE CALL of FILE [waiting LIMIT]",
        read: |args| {
            let (side, call) = named_side(args)?;
            if side == Side::During {
                return Err(
                    "`during` is valid only in `power-off NODES during sync of FILE`".to_owned()
                );
            }
            AtCallArgs::read(args, call, CallAction::Kill(side))
        },
    }],
    by_schedule: Some(|sampler| sampler.on_nodes(AtCallArgs::Sampled(sample_action))),
    heal_fallback: HealFallback::AcceptIfHealthy,
};

fn sample_action(rng: &mut ChaCha8Rng) -> CallAction {
    CallAction::Kill(if rng.random() { Side::Before } else { Side::After })
}
