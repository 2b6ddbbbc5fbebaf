//! Import and export of Jepsen histories (`jepsen.tests.kafka`).

mod edn;
mod faults;
pub(crate) mod read;
#[cfg(test)]
mod tests;
pub(crate) mod write;
