//! Offsets visible to consumers: R34.

use crate::types::Offset;

/// The latest offset is unknown, because a new leader's high watermark has not yet reached the
/// start of its epoch (KIP-207).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OffsetNotAvailable;

/// R34: the offset after the last record that a consumer may see. With `read_committed`, the
/// last stable offset limits it further.
pub fn visible_end(high_watermark: Offset, log_end: Offset) -> Offset {
    high_watermark.min(log_end)
}

/// R34: returns the latest offset for a consumer's `ListOffsets` request.
pub fn latest_offset(
    high_watermark: Offset,
    epoch_start: Offset,
    log_end: Offset,
) -> Result<Offset, OffsetNotAvailable> {
    if high_watermark < epoch_start {
        return Err(OffsetNotAvailable);
    }
    Ok(visible_end(high_watermark, log_end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn r34_consumers_see_only_offsets_below_high_watermark() {
        assert_eq!(visible_end(Offset(7), Offset(9)), Offset(7));
    }

    #[test]
    fn r34_latest_offset_is_unknown_until_high_watermark_reaches_epoch_start() {
        assert_eq!(latest_offset(Offset(7), Offset(9), Offset(9)), Err(OffsetNotAvailable));
        assert_eq!(latest_offset(Offset(9), Offset(9), Offset(12)), Ok(Offset(9)));
    }

    #[test]
    fn latest_offset_is_unavailable_below_epoch_start() {
        assert_eq!(latest_offset(Offset(7), Offset(9), Offset(12)), Err(OffsetNotAvailable));
    }
}
