//! Binary search with a hint.

const WINDOW: usize = 8;

/// Like `partition_point`, but takes constant time if the result is close to `hint`.
pub(crate) fn partition_point_near<T>(
    items: &[T],
    hint: usize,
    is_before: impl Fn(&T) -> bool,
) -> usize {
    let end = items.len().min(hint + WINDOW);
    let start = hint.saturating_sub(WINDOW).min(end);
    let is_near =
        items[..start].last().is_none_or(&is_before) && !items.get(end).is_some_and(&is_before);
    if is_near {
        start + items[start..end].partition_point(is_before)
    } else {
        items.partition_point(is_before)
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn result_does_not_depend_on_hint() {
        let items: Vec<usize> = (0..30).collect();
        for point in 0..=30 {
            for hint in 0..50 {
                assert_eq!(super::partition_point_near(&items, hint, |item| *item < point), point);
            }
        }
    }
}
