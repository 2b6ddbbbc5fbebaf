//! Links a corrected `rdkafka_fetcher.c` in place of librdkafka's own.
//!
//! A build script runs on every route, whereas Cargo ignores `.cargo/` and `[patch]` on some. The
//! linker sees this crate's objects before librdkafka's archive. They define every symbol of the
//! original file, so that is never extracted.

use std::env::{self, VarError};

const FETCHER: &str = "src/clients/librdkafka/fetcher.c";

fn main() -> Result<(), VarError> {
    println!("cargo::rerun-if-changed={FETCHER}");
    cc::Build::new()
        .file(FETCHER)
        .include(env::var("DEP_RDKAFKA_ROOT")? + "/src")
        // Neither is set for headers in the compiler's own search path.
        .includes(env::var_os("DEP_OPENSSL_INCLUDE"))
        .includes(env::var("DEP_Z_ROOT").map(|root| root + "/include"))
        .warnings(false)
        .link_lib_modifier("+whole-archive")
        .compile("rdkafka_fetcher");
    Ok(())
}
