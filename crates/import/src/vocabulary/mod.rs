//! The fields, events and configs that client logs have, and that options can name.

pub(crate) mod configs;
pub(crate) mod event_names;
pub(crate) mod field;
