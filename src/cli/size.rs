//! Parses sizes in bytes.

/// Parses a size such as `500MB` or `10 GiB`. The unit is required, because an unintentionally
/// small quota would delete the files of failed runs.
pub(super) fn size(text: &str) -> Result<u64, String> {
    let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let factor: u64 = match unit.trim().to_lowercase().as_str() {
        "b" => 1,
        "k" | "kib" => 1 << 10,
        "kb" => 1_000,
        "m" | "mib" => 1 << 20,
        "mb" => 1_000_000,
        "g" | "gib" => 1 << 30,
        "gb" => 1_000_000_000,
        "t" | "tib" => 1 << 40,
        "tb" => 1_000_000_000_000,
        _ => return Err("expected a size such as 500MB or 10GiB".to_owned()),
    };
    let number = number.parse::<u64>().ok().and_then(|number| number.checked_mul(factor));
    number.ok_or_else(|| "expected a size such as 500MB or 10GiB".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn size_requires_an_integer_and_a_unit() {
        for (text, bytes) in
            [("4096 B", 4096), ("10GiB", 10 << 30), ("500 mb", 500_000_000), ("1g", 1 << 30)]
        {
            assert_eq!(size(text), Ok(bytes), "{text}");
        }
        for text in ["", "10", "much", "1.5GB", "99999999999TiB", "-1"] {
            assert!(size(text).is_err(), "{text}");
        }
    }
}
