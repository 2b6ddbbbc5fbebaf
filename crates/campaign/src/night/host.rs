//! Determines which cells cannot run on this host.

use std::collections::BTreeMap;

use rig::internal::plan::system::BackendKind;
use rig::internal::plan::{ClusterPlan, preflight};
use rig::internal::process::exit::{Exit, Failure};
use rig::internal::run::{client_driver, prepare};

use super::cell::{Cell, Kind};

/// Returns the missing prerequisite and its remedy, by cell index. Downloads the systems that are
/// not cached, and blocks the thread.
///
/// # Errors
/// A cell could not run on any host, for example because its Kafka version does not exist.
pub fn blocked_cells(cells: &[Cell]) -> Result<BTreeMap<usize, String>, Failure> {
    if !cfg!(feature = "seeded-bugs") && cells.iter().any(|cell| cell.kind == Kind::Bug) {
        return Err(Failure::usage(
            "bugs: this build has no seeded bugs; rebuild with `cargo build --release --features \
             seeded-bugs`",
        ));
    }
    let mut checked = Vec::new();
    let mut blocked = BTreeMap::new();
    for (index, cell) in cells.iter().enumerate().filter(|it| it.1.info.unsupported.is_none()) {
        let ClusterPlan { backend, kafka_home, node_needs, .. } = &cell.cluster;
        let key = (&cell.info.system, backend, kafka_home, node_needs, &cell.client);
        let position = checked.iter().position(|(other, _)| *other == key).unwrap_or_else(|| {
            checked.push((key, check(cell)));
            checked.len() - 1
        });
        let Err(Failure { exit, message }) = &checked[position].1 else { continue };
        if *exit != Exit::Unavailable {
            return Err(Failure { exit: *exit, message: format!("{}: {message}", cell.name()) });
        }
        blocked.insert(index, message.split_whitespace().collect::<Vec<_>>().join(" "));
    }
    Ok(blocked)
}

fn check(Cell { cluster, client, .. }: &Cell) -> Result<(), Failure> {
    client_driver::prepare(client)?;
    if cluster.backend == BackendKind::Docker {
        preflight::docker()?;
    }
    prepare(cluster).map(drop)
}

#[cfg(test)]
mod tests {
    use super::super::suite::cells;
    use super::*;

    #[test]
    fn missing_client_driver_blocks_its_cell() {
        let cells =
            cells("systems = ['highwater']\nflags = '--client exec:./absent'", &[]).unwrap();
        assert!(blocked_cells(&cells).unwrap()[&0].contains("`./absent` is missing"));
    }
}
