//! Exact conversions between decimal numbers and unscaled values in big-endian two's complement.

use std::fmt;

use crate::limits::DECIMAL_DIGITS_MAX;

/// The number `digits` × 10^-`scale`.
#[derive(Debug)]
pub(crate) struct Decimal {
    is_negative: bool,
    /// Without leading zeros, so empty for zero.
    digits: String,
    pub(crate) scale: i32,
}

impl Decimal {
    pub(crate) fn parse(text: &str) -> Option<Decimal> {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let unsigned = mantissa.strip_prefix(['-', '+']).unwrap_or(mantissa);
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let all = [whole, fraction].concat();
        let digits = all.trim_start_matches('0');
        let scale =
            i64::try_from(fraction.len()).ok()?.checked_sub(exponent.parse().ok()?)?.try_into().ok()?;
        (!all.is_empty()
            && digits.len() <= DECIMAL_DIGITS_MAX
            && digits.bytes().all(|byte| byte.is_ascii_digit()))
        .then(|| Decimal { is_negative: text.starts_with('-'), digits: digits.to_owned(), scale })
    }

    pub(crate) fn from_bytes(unscaled: &[u8], scale: i32) -> Option<Decimal> {
        let is_negative = *unscaled.first().filter(|_| unscaled.len() <= DECIMAL_DIGITS_MAX / 2)? >= 0x80;
        let mut magnitude = unscaled.to_vec();
        if is_negative {
            negate(&mut magnitude);
        }
        let digits = convert(&magnitude, 256, 10);
        let digits: String = digits.into_iter().map(|digit| char::from(b'0' + digit)).collect();
        (digits.len() <= DECIMAL_DIGITS_MAX).then_some(Decimal { is_negative, digits, scale })
    }

    pub(crate) fn precision(&self) -> usize {
        self.digits.len()
    }

    /// `None` if the number would have to be rounded, or would have too many digits.
    pub(crate) fn with_scale(&self, scale: i32) -> Option<Decimal> {
        let mut digits = self.digits.trim_end_matches('0').to_owned();
        if !digits.is_empty() {
            let length = self.digits.len() as i64 + i64::from(scale) - i64::from(self.scale);
            let length = usize::try_from(length).ok().filter(|length| *length <= DECIMAL_DIGITS_MAX)?;
            digits.push_str(&"0".repeat(length.checked_sub(digits.len())?));
        }
        Some(Decimal { is_negative: self.is_negative, digits, scale })
    }

    /// The number × 10^`scale`, if that is an integer.
    pub(crate) fn to_integer(&self, scale: i32) -> Option<i128> {
        Decimal { scale: 0, ..self.with_scale(scale)? }.to_string().parse().ok()
    }

    /// The shortest unscaled value.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let digits: Vec<u8> = self.digits.bytes().map(|digit| digit - b'0').collect();
        let mut bytes = convert(&digits, 10, 256);
        bytes.insert(0, 0);
        if self.is_negative {
            negate(&mut bytes);
        }
        if let [0, 0..0x80, ..] | [0xff, 0x80..=0xff, ..] = bytes[..] {
            bytes.remove(0);
        }
        bytes
    }
}

/// A JSON number.
impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (sign, digits) = (if self.is_negative { "-" } else { "" }, &self.digits);
        match usize::try_from(self.scale) {
            Ok(0) => write!(f, "{sign}{digits:0>1}"),
            Ok(scale @ ..=DECIMAL_DIGITS_MAX) => {
                let (whole, fraction) = digits.split_at(digits.len().saturating_sub(scale));
                write!(f, "{sign}{whole:0>1}.{fraction:0>scale$}")
            }
            _ => write!(f, "{sign}{digits:0>1}e{}", -i64::from(self.scale)),
        }
    }
}

fn negate(bytes: &mut [u8]) {
    let mut carry = true;
    for byte in bytes.iter_mut().rev() {
        (*byte, carry) = (!*byte).overflowing_add(carry.into());
    }
}

/// Converts big-endian digits from one base to another.
fn convert(digits: &[u8], from: u32, to: u32) -> Vec<u8> {
    let mut converted: Vec<u8> = Vec::new();
    for &digit in digits {
        let mut carry = u32::from(digit);
        for place in &mut converted {
            carry += u32::from(*place) * from;
            (*place, carry) = ((carry % to) as u8, carry / to);
        }
        while carry > 0 {
            converted.push((carry % to) as u8);
            carry /= to;
        }
    }
    converted.reverse();
    converted
}
