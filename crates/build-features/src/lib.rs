//! Gives every build in the workspace the same features. The crate has no code.
//!
//! Cargo unifies features only among the selected packages, so `cargo test -p CRATE` would compile
//! its dependencies again with fewer. This crate has the dependencies of all crates. It is a
//! dev-dependency of each, which covers `-p`, and a default member, which covers `cargo run`.
//! Published packages and `cargo install` omit it. `.ci/clean-root` checks that no such command
//! compiles anything after `cargo test`.
