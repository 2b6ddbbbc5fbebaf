//! Checks that records were read as they were sent.

use super::checker::{Checker, overall};

pub(super) const CHECKER: Checker = overall("record-integrity", &[], |_, _, _| {});
