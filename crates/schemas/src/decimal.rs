//! Converts decimals of any precision from and to text.

use apache_avro::{BigDecimal, Decimal};

/// Bounds the zeros that an exponent can add.
const MAX_SCALE: u64 = 1_000;

pub(crate) fn parse(text: &str) -> Option<BigDecimal> {
    let number: BigDecimal = text.parse().ok()?;
    (number.fractional_digit_count().unsigned_abs() <= MAX_SCALE).then_some(number)
}

/// Formats a big-endian two's-complement integer that has `scale` fractional digits. Omits trailing
/// zeros, so that an id reads the same at any scale.
pub(crate) fn format(unscaled: &[u8], scale: i64) -> String {
    // The library rejects only an integer without bytes, which is zero.
    let unscaled = Decimal::new(unscaled).map_or_default(Into::into);
    let number = BigDecimal::new(unscaled, scale).normalized();
    if scale.unsigned_abs() <= MAX_SCALE {
        number.to_plain_string()
    } else {
        number.to_scientific_notation()
    }
}
