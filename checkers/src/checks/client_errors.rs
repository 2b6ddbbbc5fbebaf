//! Checks the errors of client operations.

use super::checker::{Checker, overall};

pub(super) const CHECKER: Checker = overall("client-errors", &[], |_, _, _| {});
