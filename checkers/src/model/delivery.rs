//! Decides from the outputs of one input record how often it was delivered. The `eos` workload and
//! applications share this rule.

/// What the final reads show of one output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Visibility {
    Read,
    /// Committed, but retention or a deletion may have removed it before any final read.
    Removed,
    Absent,
    Unverified,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delivery {
    Delivered,
    /// There are more visible outputs than copies of the input.
    Repeated,
    /// There is no output. This is a loss only if the consumer has also moved past the input.
    Missing,
    Unverified,
}

/// Classifies an input that its log holds `copies` times.
pub(crate) fn delivery(outputs: impl IntoIterator<Item = Visibility>, copies: usize) -> Delivery {
    let (mut read, mut is_removed, mut is_unverified) = (0, false, false);
    for output in outputs {
        read += usize::from(output == Visibility::Read);
        is_removed |= output == Visibility::Removed;
        is_unverified |= output == Visibility::Unverified;
    }
    if read > copies {
        Delivery::Repeated
    } else if read > 0 || is_removed {
        Delivery::Delivered
    } else if is_unverified {
        Delivery::Unverified
    } else {
        Delivery::Missing
    }
}
