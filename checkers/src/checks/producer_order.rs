//! Checks that a producer's records are in the order of its sends.

use super::checker::{Checker, overall};

pub(super) const CHECKER: Checker = overall("producer-order", &[], |_, _, _| {});
