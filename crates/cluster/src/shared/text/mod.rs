//! Templates and names that users write.

pub(crate) mod placeholders;
pub(crate) mod suggestions;
