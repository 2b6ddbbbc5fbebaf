//! The part of a known issue that `findings accept` writes: which finding it is, and how far it reaches.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::result::Harm;

/// The `[issue.accepted]` table. A restriction that is `None` does not apply.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Accepted {
    /// The ID of the finding.
    pub(crate) finding: String,
    /// The value of `--system`.
    pub(crate) system: String,
    /// The start of the night after which it was accepted. A later fix ends the acceptance.
    pub(crate) night: String,
    /// The name of the defect, if that is not the signature.
    pub(crate) defect: Option<String>,
    /// The only anomaly and check that it covers.
    pub(crate) label: Option<String>,
    pub(crate) test_case: Option<String>,
    /// A digest of the night's `--system-config` values, if it had any.
    pub(crate) configs: Option<String>,
    /// A string, because TOML has no integers of 64 unsigned bits.
    pub(crate) seed: Option<String>,
    pub(crate) faults: Option<BTreeSet<String>>,
    pub(crate) exception: Option<String>,
    pub(crate) harm: Option<Harm>,
}

impl Accepted {
    /// Returns true if only a night can tell whether it applies.
    pub(super) const fn is_restricted(&self) -> bool {
        self.label.is_some()
            || self.test_case.is_some()
            || self.seed.is_some()
            || self.faults.is_some()
            || self.harm.is_some()
    }

    /// Returns what is wrong with the table of an issue.
    pub(super) fn problem(&self, has_signature: bool, has_end: bool) -> Option<&'static str> {
        if !has_signature && self.defect.is_none() {
            Some("an accepted finding needs a `signature`, or else `accepted.defect`")
        } else if self.seed.as_ref().is_some_and(|it| it.parse::<u64>().is_err()) {
            Some("`accepted.seed` must be a number in quotes")
        } else {
            (!has_end).then_some("an accepted finding needs `expires`")
        }
    }
}
