//! Rebuilds the binary when anything in the embedded `scenarios/` directory changes or is added.

fn main() {
    let mut out = std::io::stdout();
    // A failed write means Cargo is not reading the output, so the error cannot be reported.
    let _ = std::io::Write::write_all(&mut out, b"cargo:rerun-if-changed=scenarios\n");
}
