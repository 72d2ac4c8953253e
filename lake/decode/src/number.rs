//! Exact conversions of numbers in JSON syntax.

use std::fmt::LowerExp;
use std::ops::RangeInclusive;

use num_bigint::BigInt;

use crate::cell::DOUBLE_DIGITS;
use crate::limits::DECIMAL_BYTES_MAX;

/// The largest precision of an Iceberg decimal.
pub(crate) const PRECISION_MAX: u32 = 38;

/// The significant digits with which programs print an inexact double. Of the 15 of a spreadsheet, the last ones may be zeros.
const PRINTED_DIGITS: RangeInclusive<usize> = 13..=17;
/// A difference this many places after the last digit of a decimal is an error of floating-point arithmetic.
const NOISE_PLACES: i64 = 6;

/// A number as `digits × 10^exponent`, without leading or trailing zeros. Zero has no digits.
#[derive(Debug, Default, PartialEq, Eq)]
struct Scientific {
    is_negative: bool,
    digits: String,
    exponent: i64,
}

impl Scientific {
    fn parse(text: &str) -> Option<Scientific> {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = [whole.trim_start_matches('-'), fraction].concat();
        let significant = all.trim_end_matches('0');
        if significant.is_empty() {
            return Some(Scientific::default());
        }
        let shift = (all.len() - significant.len()) as i64 - fraction.len() as i64;
        Some(Scientific {
            is_negative: whole.starts_with('-'),
            digits: significant.trim_start_matches('0').to_owned(),
            exponent: i64::from(exponent.parse::<i32>().ok()?) + shift,
        })
    }
}

/// Whether the number is written without a fraction and an exponent.
pub(crate) fn is_integer(text: &str) -> bool {
    !text.contains(['.', 'e', 'E'])
}

/// The unscaled value of the number in a decimal type, if that type holds it exactly.
pub(crate) fn unscaled(text: &str, precision: u32, scale: u32) -> Option<i128> {
    let number = Scientific::parse(text)?;
    if number.digits.is_empty() {
        return Some(0);
    }
    let zeros = u32::try_from(number.exponent + i64::from(scale)).ok()?;
    if number.digits.len() as u64 + u64::from(zeros) > u64::from(precision.min(PRECISION_MAX)) {
        return None;
    }
    let magnitude = number.digits.parse::<i128>().ok()? * 10_i128.pow(zeros);
    Some(if number.is_negative { -magnitude } else { magnitude })
}

/// A number with more than `scale` decimal places, rounded half away from zero.
pub(crate) fn rounded(text: &str, scale: u32) -> Option<String> {
    let number = Scientific::parse(text)?;
    let excess = usize::try_from(-number.exponent - i64::from(scale)).ok()?;
    let Some(kept) = number.digits.len().checked_sub(excess) else { return Some("0".to_owned()) };
    let (kept, dropped) = number.digits.split_at(kept);
    let magnitude = format!("0{kept}").parse::<u128>().ok()?.checked_add(u128::from(dropped >= "5"))?;
    Some(format!("{}{magnitude}e-{scale}", if number.is_negative { "-" } else { "" }))
}

/// The number with `scale` decimal places, if its further digits are only the error of a double, as in `19.990000000000002`.
pub(crate) fn without_noise(text: &str, scale: u32) -> Option<String> {
    let Scientific { digits, exponent, .. } = Scientific::parse(text)?;
    let kept = digits.len() as i64 + exponent + i64::from(scale);
    let dropped = digits.get(usize::try_from(kept).unwrap_or(0)..)?;
    let run = |digit| dropped.bytes().take_while(|byte| *byte == digit).count() as i64;
    let run = if kept < 0 { -kept } else { run(b'0').max(run(b'9')) };
    // A subtraction can leave far fewer correct digits than a double has.
    let is_noise = run >= NOISE_PLACES || (run > 0 && kept + run >= DOUBLE_DIGITS as i64);
    (is_noise && PRINTED_DIGITS.contains(&digits.len())).then(|| rounded(text, scale))?
}

/// The number, if it is a whole number in the range of a long, such as `12.0`.
pub(crate) fn long(text: &str) -> Option<i64> {
    i64::try_from(unscaled(text, PRECISION_MAX, 0)?).ok()
}

/// The same text for equal numbers. An integer of up to 38 digits is written plainly.
pub(crate) fn canonical(text: &str) -> String {
    match (unscaled(text, PRECISION_MAX, 0), Scientific::parse(text)) {
        (Some(integer), _) => integer.to_string(),
        (None, Some(Scientific { is_negative, digits, exponent })) => {
            format!("{}{digits}e{exponent}", if is_negative { "-" } else { "" })
        }
        (None, None) => text.to_owned(),
    }
}

/// Whether printing `float` gives the number back, either in its shortest form or with as many digits as the number has.
pub(crate) fn round_trips(text: &str, float: impl LowerExp) -> bool {
    let Some(number) = Scientific::parse(text) else { return false };
    let equals = |printed: String| Scientific::parse(&printed).as_ref() == Some(&number);
    let digits = number.digits.len();
    equals(format!("{float:e}")) || (1..=17).contains(&digits) && equals(format!("{float:.0$e}", digits - 1))
}

/// The number whose unscaled value is `bytes`, in big-endian two's complement.
pub(crate) fn from_unscaled(bytes: &[u8], scale: i32) -> Option<String> {
    if bytes.len() > DECIMAL_BYTES_MAX {
        return None;
    }
    let unscaled = BigInt::from_signed_bytes_be(bytes);
    Some(match u8::try_from(scale).map(usize::from) {
        Ok(0) => unscaled.to_string(),
        Ok(scale) => {
            let sign = if unscaled < BigInt::ZERO { "-" } else { "" };
            let digits = format!("{:01$}", unscaled.magnitude(), scale + 1);
            let (whole, fraction) = digits.split_at(digits.len() - scale);
            format!("{sign}{whole}.{fraction}")
        }
        Err(_) => format!("{unscaled}e{}", -i64::from(scale)),
    })
}
