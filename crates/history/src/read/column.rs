//! The growth policy of the largest vectors of a history.

const LARGE_BYTES: usize = 4 << 20;
const LARGE_GROWTH_FACTOR: usize = 16;

/// Appends `item`. A large column grows in few steps, because reallocation keeps two copies in
/// memory, while unused capacity takes only address space.
#[inline]
pub(super) fn push<T>(column: &mut Vec<T>, item: T) {
    if column.len() == column.capacity() && size_of_val(column.as_slice()) >= LARGE_BYTES {
        // Ignore a failure to reserve, as with a limited address space: `Vec::push` then doubles
        // the capacity as usual.
        let _ = column.try_reserve_exact(column.len().saturating_mul(LARGE_GROWTH_FACTOR - 1));
    }
    column.push(item);
}
