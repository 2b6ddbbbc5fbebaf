//! The rig's process interface: console output, signals and exit codes.

pub(crate) mod console;
pub(crate) mod exit;
pub(crate) mod interrupt;
pub(crate) mod log_line;
pub(crate) mod output;
pub(crate) mod parent;
pub(crate) mod quoting;
pub(crate) mod screen;
pub(crate) mod text_file;
pub(crate) mod toml_error;
