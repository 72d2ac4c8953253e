//! Totals of which a part may be unknown. An unknown part never counts as zero.

/// The bounds of a total, which is not negative.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Total {
    /// The part that is known.
    pub min: i64,
    /// `None` if the unknown part can have any size.
    pub max: Option<i64>,
}

impl Total {
    /// A total of which nothing is known.
    pub const UNKNOWN: Total = Total { min: 0, max: None };

    /// A total that is known.
    pub fn exact(value: impl TryInto<i64>) -> Total {
        let value = value.try_into().unwrap_or(i64::MAX);
        Total { min: value, max: Some(value) }
    }

    /// The sum of parts, each of which may be unknown.
    pub fn sum(parts: impl IntoIterator<Item = Option<i64>>) -> Total {
        Total::combine(parts, i64::saturating_add)
    }

    /// The highest of values, each of which may be unknown.
    pub fn highest(values: impl IntoIterator<Item = Option<i64>>) -> Total {
        Total::combine(values, i64::max)
    }

    fn combine(parts: impl IntoIterator<Item = Option<i64>>, with: fn(i64, i64) -> i64) -> Total {
        parts.into_iter().fold(Total::exact(0), |total, part| Total {
            min: with(total.min, part.unwrap_or(0)),
            max: total.max.zip(part).map(|(max, part)| with(max, part)),
        })
    }

    /// Only a lower bound, if a part is missing.
    #[must_use]
    pub fn partial_if(self, is_partial: bool) -> Total {
        Total { max: self.max.filter(|_| !is_partial), ..self }
    }

    /// Whether all parts are known.
    pub fn is_exact(self) -> bool {
        self.max == Some(self.min)
    }

    /// A key to sort by. Of two totals with the same known part, the one that may be higher is greater.
    pub fn rank(self) -> (i64, i64) {
        (self.min, self.max.unwrap_or(i64::MAX))
    }

    /// `80`, `at least 80`, `at most 90`, `80 to 90` or `unknown`, with each number as `unit` writes it.
    pub fn show(self, unit: impl Fn(i64) -> String) -> String {
        match (self.min, self.max) {
            (min, Some(max)) if min == max => unit(min),
            (0, Some(max)) => format!("at most {}", unit(max)),
            (min, Some(max)) => format!("{} to {}", unit(min), unit(max)),
            (0, None) => "unknown".to_owned(),
            (min, None) => format!("at least {}", unit(min)),
        }
    }
}

impl From<Option<i64>> for Total {
    fn from(value: Option<i64>) -> Total {
        value.map_or(Total::UNKNOWN, Total::exact)
    }
}

#[test]
fn an_unknown_part_is_never_shown_as_zero() {
    let shown = |total: Total| total.show(|number| number.to_string());

    assert_eq!(shown(Total::sum([])), "0");
    assert_eq!(shown(Total::sum([Some(3), Some(4)])), "7");
    assert_eq!(shown(Total::sum([Some(0), None])), "unknown");
    assert_eq!(shown(Total::sum([Some(3), None, Some(4)])), "at least 7");
    assert_eq!(shown(Total::highest([Some(3), None, Some(4)])), "at least 4");
    assert_eq!(shown(Total::exact(0).partial_if(true)), "unknown");
    assert_eq!(shown(Total { min: 0, max: Some(9) }), "at most 9");
    assert_eq!(shown(Total { min: 2, max: Some(9) }), "2 to 9");
}
