//! Records a cluster's responses to random request sessions, or compares them with the stored
//! recording.
//!
//! - `record BOOTSTRAP COUNT` prints a recording.
//! - `compare BOOTSTRAP` prints the differences and exits with code 1 if there are any.
//!
//! BOOTSTRAP is `host:port,…`. Run the program with `highwater cluster exec`.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "command-line output")]

use std::process::ExitCode;

#[tokio::main]
async fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let (lines, code) = match arguments[..] {
        ["record", bootstrap, count] if count.parse::<u64>().is_ok() => {
            let count = count.parse().unwrap_or_default();
            workloads::record(bootstrap, 0..count, |line| println!("{line}")).await;
            (Vec::new(), 0)
        }
        ["compare", bootstrap] => {
            let lines = workloads::differences(bootstrap).await;
            let code = u8::from(!lines.is_empty());
            (lines, code)
        }
        _ => {
            eprintln!("usage: recorded_sessions record BOOTSTRAP COUNT | compare BOOTSTRAP");
            return ExitCode::from(2);
        }
    };
    for line in lines {
        println!("{line}");
    }
    ExitCode::from(code)
}
