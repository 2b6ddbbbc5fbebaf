//! What all models share: the rules, how a broken one is reported, and the permissions.

pub(crate) mod broken;
pub(crate) mod conditions;
pub(crate) mod exemptions;
pub(crate) mod register;
pub(crate) mod rule;
pub(crate) mod signature;
