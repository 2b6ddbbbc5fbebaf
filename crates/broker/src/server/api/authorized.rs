//! Authorized operations (KIP-430), with one bit per operation. Clients are not authenticated, so
//! everything is allowed.

/// Read, write, create, delete, alter, describe, describe configs, alter configs.
pub(in crate::server) const ON_TOPICS: i32 = bits(&[3, 4, 5, 6, 7, 8, 10, 11]);
/// Create, alter, describe, cluster action, describe configs, alter configs, idempotent write.
pub(in crate::server) const ON_CLUSTERS: i32 = bits(&[5, 7, 8, 9, 10, 11, 12]);
/// Read, delete, describe.
pub(in crate::server) const ON_GROUPS: i32 = bits(&[3, 6, 8]);
const NOT_REQUESTED: i32 = i32::MIN;

const fn bits(operations: &[i32]) -> i32 {
    let (mut bits, mut next) = (0, 0);
    while next < operations.len() {
        bits |= 1 << operations[next];
        next += 1;
    }
    bits
}

/// Returns `operations` if the client requested them, and the protocol's sentinel otherwise.
pub(in crate::server) const fn if_requested(is_requested: bool, operations: i32) -> i32 {
    if is_requested { operations } else { NOT_REQUESTED }
}
