//! The rig's process interface: console output, signals and exit codes.

pub mod console;
pub mod exit;
pub mod interrupt;
pub(crate) mod log_line;
pub mod new_file;
pub mod output;
pub mod parent;
pub mod quoting;
pub mod screen;
pub mod text_file;
pub mod toml_error;
