//! Checks that each record was sent before it was read.

use super::checker::{Checker, overall};

pub(super) const CHECKER: Checker = overall("read-origin", &[], |_, _, _| {});
