//! The advertised addresses of brokers that the rig did not start.
//!
//! A `NodeSpec` has an IPv4 address and the rig's fixed ports, while such a broker has any host
//! name and port. Its spec holds a placeholder from the reserved range 240.0.0.0/4, which indexes
//! this table.

use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{PoisonError, RwLock};
use std::time::Duration;

const FIRST_PLACEHOLDER: u32 = Ipv4Addr::new(240, 0, 0, 0).to_bits();
/// Round trips to connect, authenticate and complete one probe.
const ROUND_TRIPS: u128 = 12;
const MAX_ALLOWANCE_MS: u64 = 3_000;

static ENDPOINTS: RwLock<Vec<String>> = RwLock::new(Vec::new());
static ALLOWANCE_MS: AtomicU64 = AtomicU64::new(0);

/// Returns a new placeholder for `host:port`.
pub(crate) fn register(endpoint: &str) -> Ipv4Addr {
    let mut endpoints = ENDPOINTS.write().unwrap_or_else(PoisonError::into_inner);
    let index = u32::try_from(endpoints.len()).unwrap_or(u32::MAX);
    endpoints.push(endpoint.to_owned());
    FIRST_PLACEHOLDER.saturating_add(index).into()
}

pub(crate) fn lookup(placeholder: Ipv4Addr) -> Option<String> {
    let index = placeholder.to_bits().checked_sub(FIRST_PLACEHOLDER)?;
    ENDPOINTS.read().unwrap_or_else(PoisonError::into_inner).get(index as usize).cloned()
}

pub(crate) fn note_round_trip(time: Duration) {
    let allowance_ms = u64::try_from(time.as_millis() * ROUND_TRIPS).unwrap_or(u64::MAX);
    ALLOWANCE_MS.fetch_max(allowance_ms.min(MAX_ALLOWANCE_MS), Ordering::Relaxed);
}

/// Returns the time to add to probe timeouts, which are chosen for brokers on the same host.
pub(crate) fn latency_allowance() -> Duration {
    Duration::from_millis(ALLOWANCE_MS.load(Ordering::Relaxed))
}
