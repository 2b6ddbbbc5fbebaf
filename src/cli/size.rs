//! Parses sizes in bytes.

use byte_unit::Byte;

/// Parses a size such as `500MB` or `10 GiB`. The unit is required, because an unintentionally
/// small quota would delete the files of failed runs.
pub(super) fn size(text: &str) -> Result<u64, String> {
    let size = Byte::parse_str(text, true).ok().filter(|_| text.contains(char::is_alphabetic));
    size.map(Byte::as_u64).ok_or_else(|| "expected a size such as 500MB or 10GiB".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn size_requires_a_unit() {
        for (text, bytes) in [
            ("4096 B", 4096),
            ("10GiB", 10 << 30),
            ("500 mb", 500_000_000),
            ("1.5GB", 1_500_000_000),
            ("2Gi", 2 << 30),
        ] {
            assert_eq!(size(text), Ok(bytes), "{text}");
        }
        for text in ["", "10", "much", "1,5GB", "99999999999TiB", "-1"] {
            assert!(size(text).is_err(), "{text}");
        }
    }
}
