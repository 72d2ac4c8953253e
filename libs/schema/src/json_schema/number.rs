//! Exact decimal numbers. Binary floating point would confuse large ids, and deny that 19.99 is a multiple of 0.01.

use std::cmp::Ordering;
use std::fmt;

/// `sign * digits * 10^exponent`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Number {
    sign: Ordering,
    /// Without leading or trailing zeros.
    digits: String,
    exponent: i64,
}

impl Number {
    /// `text` must be a JSON number. Its exponent saturates at 32 bits.
    pub(super) fn new(text: &str) -> Self {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let decimals = mantissa.split_once('.').map_or(0, |(_, fraction)| fraction.len());
        let mut digits: String =
            mantissa.chars().filter(char::is_ascii_digit).skip_while(|c| *c == '0').collect();
        if digits.is_empty() {
            return Self { sign: Ordering::Equal, digits, exponent: 0 };
        }
        let zeros = digits.len() - digits.trim_end_matches('0').len();
        digits.truncate(digits.len() - zeros);
        let exponent =
            exponent.parse().unwrap_or(if exponent.starts_with('-') { i32::MIN } else { i32::MAX });
        let sign = if text.starts_with('-') { Ordering::Less } else { Ordering::Greater };
        Self { sign, digits, exponent: i64::from(exponent) - decimals as i64 + zeros as i64 }
    }

    pub(super) fn is_integer(&self) -> bool {
        self.exponent >= 0
    }

    /// The value of a non-negative integer, saturated.
    pub(super) fn as_count(&self) -> Option<usize> {
        (self.is_integer() && self.sign.is_ge()).then(|| self.to_string().parse().unwrap_or(usize::MAX))
    }

    /// Whether [`Number::is_multiple_of`] supports this divisor.
    pub(super) fn is_divisor(&self) -> bool {
        self.sign.is_gt() && self.digits.len() <= 19
    }

    pub(super) fn is_multiple_of(&self, divisor: &Self) -> bool {
        let (Ok(shift), Ok(modulus)) =
            (usize::try_from(self.exponent - divisor.exponent), divisor.digits.parse::<u128>())
        else {
            return self.sign.is_eq();
        };
        // The modulus has fewer than 64 factors of 2 or 5, so further zeros change nothing.
        let digits = self.digits.bytes().chain(std::iter::repeat_n(b'0', shift.min(64)));
        digits.fold(0, |rest, digit| (rest * 10 + u128::from(digit - b'0')) % modulus) == 0
    }

    pub(super) fn compare(&self, other: &Self) -> Ordering {
        let magnitude = (self.point(), &self.digits).cmp(&(other.point(), &other.digits));
        self.sign.cmp(&other.sign).then(if self.sign.is_lt() { magnitude.reverse() } else { magnitude })
    }

    /// The number of digits before the decimal point.
    fn point(&self) -> i64 {
        self.digits.len() as i64 + self.exponent
    }
}

/// Equal numbers have the same text, which is valid JSON.
impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (sign, digits) = (if self.sign.is_lt() { "-" } else { "" }, &self.digits);
        let zeros = |count: i64| "0".repeat(count.unsigned_abs() as usize);
        match (self.exponent, self.point()) {
            _ if self.sign.is_eq() => f.write_str("0"),
            (exponent @ 0..=18, _) => write!(f, "{sign}{digits}{}", zeros(exponent)),
            (..0, point @ -9..=0) => write!(f, "{sign}0.{}{digits}", zeros(point)),
            (..0, point @ 1..) => {
                write!(f, "{sign}{}.{}", &digits[..point as usize], &digits[point as usize..])
            }
            (exponent, _) => write!(f, "{sign}{digits}e{exponent}"),
        }
    }
}
