//! Heals faults: one by its ID or label, all of a kind, or those of some nodes.

use std::collections::BTreeSet;

use cluster::NodeName;
use history::fault::{Evidence, FaultTargets, FaultValue};

use super::NemesisRunner;
use super::active::ActiveFault;
use crate::fault::outcome::{Outcome, Status};
use crate::faults::FaultKind;
use crate::nodes::selector::Names;
use crate::nodes::situation::Situation;
use crate::program::fault_step::{HealStep, HealTarget};

impl NemesisRunner {
    /// Executes a heal step and returns one outcome per affected fault.
    ///
    /// # Errors
    /// Fails if a selector cannot be resolved in `situation`, or the label is unknown.
    pub async fn heal_step(
        &self,
        step: &HealStep,
        (situation, names): (&Situation, &Names),
    ) -> Result<Vec<Outcome>, String> {
        match &step.what {
            HealTarget::Nodes(who) => {
                let mut nodes = BTreeSet::new();
                for one in who {
                    nodes.extend(one.nodes(situation, names)?);
                }
                Ok(self.release(&nodes).await)
            }
            HealTarget::All(kind) => Ok(self.heal_kind(*kind).await),
            HealTarget::Label(words) => {
                let id = self.by_label(words)?;
                self.by_label.borrow_mut().remove(words);
                Ok(self.heal(id).await.into_iter().collect())
            }
        }
    }

    /// Returns the ID of the fault with this step label.
    ///
    /// # Errors
    /// Fails if the label is unknown or a heal step has already used it.
    pub(crate) fn by_label(&self, words: &str) -> Result<u64, String> {
        self.by_label
            .borrow()
            .get(words)
            .copied()
            .ok_or_else(|| format!("no active fault step has the arguments `{words}`"))
    }

    /// Heals all per-node faults on `nodes`, leaving them active on other nodes. Returns one
    /// outcome per affected fault.
    async fn release(&self, nodes: &BTreeSet<NodeName>) -> Vec<Outcome> {
        let mut outcomes = Vec::new();
        for id in self.active_ids() {
            if let Some(later) = self.narrow(id, nodes) {
                outcomes.extend(self.heal_in_part(id, &later).await);
            }
        }
        outcomes
    }

    /// Restricts the next heal of fault `id` to `nodes`, and returns its other nodes. Returns `None`
    /// if the fault has none of `nodes`.
    fn narrow(&self, id: u64, nodes: &BTreeSet<NodeName>) -> Option<BTreeSet<NodeName>> {
        let mut open = self.open.borrow_mut();
        let affected = open.get_mut(&id)?.fault.injected().filter(|it| !it.is_disjoint(nodes))?;
        let later = &*affected - nodes;
        affected.retain(|node| nodes.contains(node));
        Some(later)
    }

    /// Heals every fault of this kind and returns one outcome per fault.
    async fn heal_kind(&self, kind: FaultKind) -> Vec<Outcome> {
        // Kinds that share a heal verb are healed together.
        let healed_by = kind.spec().healed_by;
        let matches = |(id, open): (&u64, &ActiveFault)| {
            (open.kind.spec().healed_by == healed_by).then_some(*id)
        };
        let ids: Vec<u64> = self.open.borrow().iter().filter_map(matches).collect();
        let mut outcomes = Vec::new();
        for id in ids {
            outcomes.extend(self.heal(id).await);
        }
        outcomes
    }

    /// Heals fault `id` if it is still active.
    pub(crate) async fn heal(&self, id: u64) -> Option<Outcome> {
        self.heal_in_part(id, &BTreeSet::new()).await
    }

    /// Heals fault `id`, but keeps it active for the nodes in `later`.
    async fn heal_in_part(&self, id: u64, later: &BTreeSet<NodeName>) -> Option<Outcome> {
        let mut open = self.open.borrow_mut().remove(&id)?;
        let name = open.kind.spec().heal_name;
        let of = FaultValue { later: FaultTargets::names(later), ..open.heal_fields() };
        let summary = open.summary();
        self.note_request(name, id, of.clone());
        let outcome = open.fault.heal(&self.cluster).await;
        self.note_outcome(name, id, &outcome, &of, &summary);
        if let Some(episode) = &mut *self.episode.borrow_mut()
            && outcome
                .evidence
                .values()
                .any(|it| Evidence::from_stored(it.clone()).stopped == Some(0))
        {
            episode.add_unmatched(open.kind, &open.fault.targets());
        }
        match open.fault.injected() {
            Some(affected) if !later.is_empty() => {
                affected.clone_from(later);
                self.open.borrow_mut().insert(id, open);
            }
            _ => {
                self.active.lock().remove(&id);
                if outcome.status == Status::Failed {
                    self.failed.borrow_mut().insert(id, open);
                }
            }
        }
        Some(outcome)
    }
}
