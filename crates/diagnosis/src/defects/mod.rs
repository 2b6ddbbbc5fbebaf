//! Turns the causes of single occurrences into the defects of a run.
//!
//! | purpose | file |
//! |---|---|
//! | each occurrence with its cause | `occurrences.rs` |
//! | the consequences of a loss | `incident.rs` |
//! | the symptoms of each defect | `symptoms.rs`, `outages.rs` |
//! | violations for campaigns and scenarios | `signatures.rs`, `violation.rs` |
//! | the names of defects, and when two are the same | `identity.rs` |
//! | the violations that an excused event excuses | `excuse.rs` |

pub(super) mod excuse;
pub(super) mod identity;
pub(super) mod incident;
pub(super) mod occurrences;
pub(super) mod outages;
pub(super) mod signatures;
pub(super) mod symptoms;
pub(super) mod violation;
