//! Generates a valid history from a simulated log.
//!
//! Run `cargo run --release -p highwater-tools --example generate_history` with the arguments
//! `OPERATIONS SEED FILE [KEYS]`. `KEYS` sets the number of both partitions and consumers. Each
//! consumer then reads two partitions.
#![allow(clippy::print_stderr, reason = "command-line program")]

#[path = "../../checkers/tests/models/simulation/mod.rs"]
mod simulation;

use std::error::Error;
use std::fs::File;
use std::io::{BufWriter, Write};

fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let (path, shape) = match args.as_slice() {
        [operations, seed, path] => {
            (path, simulation::Shape::queue(seed.parse()?, operations.parse()?))
        }
        [operations, seed, path, keys] => {
            (path, simulation::Shape::wide(seed.parse()?, operations.parse()?, keys.parse()?))
        }
        _ => return Err("usage: generate_history OPERATIONS SEED FILE [KEYS]".into()),
    };
    let mut file = BufWriter::with_capacity(1 << 20, File::create(path)?);
    let mut line = Vec::new();
    let mut trouble = None;
    simulation::simulate(&shape, &mut |event| {
        line.clear();
        let written = event.write_line(&mut line).map_err(std::io::Error::from);
        if let Err(error) = written.and_then(|()| file.write_all(&line)) {
            trouble.get_or_insert(error);
        }
    });
    trouble.map_or(Ok(()), Err)?;
    file.flush()?;
    eprintln!("{path}: {} bytes", file.get_ref().metadata()?.len());
    Ok(())
}
