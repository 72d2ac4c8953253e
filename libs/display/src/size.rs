//! Sizes, written for people.

use crate::units::BINARY_SIZES;

/// Writes a size for people, with three digits and a unit.
#[expect(clippy::cast_precision_loss, reason = "three digits are shown")]
pub fn show_size(bytes: u64) -> String {
    let Some((unit, size)) = BINARY_SIZES.into_iter().find(|(_, size)| bytes >= *size) else {
        return format!("{bytes} B");
    };
    let value = bytes as f64 / size as f64;
    if value < 10.0 { format!("{value:.2} {unit}") } else { format!("{value:.1} {unit}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_shown_with_three_digits() {
        for (bytes, text) in [(0, "0 B"), (1023, "1023 B"), (1024, "1.00 KiB"), (15 << 20, "15.0 MiB")] {
            assert_eq!(show_size(bytes), text);
        }
    }
}
