//! The `highwater` program.

fn main() -> std::process::ExitCode {
    highwater::main()
}
