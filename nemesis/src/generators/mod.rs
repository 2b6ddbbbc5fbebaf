//! Generators of programs. Each is a pure function of its configuration and a seeded stream.

pub(crate) mod application;
pub(crate) mod black_box;
mod builder;
pub(crate) mod episodes;
pub(crate) mod instances;
pub(crate) mod rhythm;
pub(crate) mod rounds;
pub(crate) mod services;
pub(crate) mod timed;
pub(crate) mod upgrade;
