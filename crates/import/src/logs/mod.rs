//! Reconstructs operations from client logs.
//!
//! `table`, `json` and `console` split files into named cells. The [`parser`] turns those into
//! compact [`row`]s, using a column [`mapping`]. [`assemble`] pairs the rows of each record id into
//! [`attempts`] and puts them on a [`timeline`].

mod assemble;
mod attempts;
mod clocks;
pub(crate) mod configs;
pub(crate) mod console;
mod daylight_saving;
mod dumped_records;
mod dumps;
pub(crate) mod event_names;
pub(crate) mod field;
pub(crate) mod json;
mod mapping;
mod numbers;
pub(crate) mod parser;
pub(crate) mod reader;
mod row;
mod runs;
pub(crate) mod table;
pub(crate) mod timeline;
mod window;
