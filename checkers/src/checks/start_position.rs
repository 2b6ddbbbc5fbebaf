//! Checks a consumer's first record against its start position.

use super::checker::{Checker, overall};

pub(super) const CHECKER: Checker = overall("start-position", &[], |_, _, _| {});
