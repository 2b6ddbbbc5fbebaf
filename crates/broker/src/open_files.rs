//! Divides the file descriptor limit between connections and logs.

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use tracing::{info, warn};

use crate::log::file_cache;

/// Maximum number of descriptors reserved for other uses.
const MAX_RESERVED: usize = 256;
/// Limits below this are too low for practical use.
const LOW_FILE_LIMIT: usize = 4096;

/// Capacities derived from the file descriptor limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenFiles {
    /// Maximum number of client connections.
    pub connections: usize,
    /// Maximum number of replicas. The logs have two descriptors for each, which all segments share.
    pub replicas: usize,
}

impl OpenFiles {
    /// Gives clients up to `connections` descriptors, but at most a quarter of `limit`. Splits the
    /// unreserved rest evenly between active and older segments.
    fn share(limit: usize, connections: usize) -> Self {
        let connections = connections.min(limit / 4);
        let reserved = MAX_RESERVED.min(limit / 4);
        Self { connections, replicas: ((limit - connections - reserved) / 2).max(1) }
    }

    /// Raises the descriptor limit and returns the resulting capacities.
    pub(crate) fn raise(connections: usize) -> Self {
        let limit = match raise_limit() {
            Ok(limit) => limit,
            Err(error) => {
                warn!(%error, "cannot read the open file limit; assuming that there is none");
                return Self { connections, replicas: usize::MAX };
            }
        };
        let files = Self::share(limit, connections);
        let OpenFiles { connections: clients, replicas } = files;
        file_cache::set_capacity(replicas.saturating_mul(2));
        info!(limit, clients, replicas, "open file limit");
        if clients < connections || limit < LOW_FILE_LIMIT {
            warn!(
                limit,
                "the open file limit is too low for max.connections; raise the hard limit \
                 (ulimit -Hn)"
            );
        }
        files
    }
}

/// Raises the soft `RLIMIT_NOFILE` to the hard limit and returns it. Child processes inherit it.
pub fn raise_limit() -> nix::Result<usize> {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    if soft < hard {
        setrlimit(Resource::RLIMIT_NOFILE, hard, hard)?;
    }
    Ok(usize::try_from(hard).unwrap_or(usize::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_limit_leaves_descriptors_for_logs() {
        let share = |limit, connections| {
            let OpenFiles { connections, replicas } = OpenFiles::share(limit, connections);
            (connections, replicas)
        };
        assert_eq!(share(1_048_576, 10_000), (10_000, 519_160));
        assert_eq!(share(1024, 10_000), (256, 256));
        assert_eq!(share(256, 10), (10, 91));
        assert_eq!(share(2, 10), (0, 1));
    }
}
