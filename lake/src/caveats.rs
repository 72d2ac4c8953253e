//! The values that a query of a field's first column misses, for the log, the summary, `status` and the metrics.

use std::collections::{BTreeMap, BTreeSet};

use caudal_lake_decode::{case_variants, declared_names, siblings};
use caudal_lake_table::Version;
use indicatif::HumanCount;
use serde::Serialize;

/// What the users of a table must know about its columns.
#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct Caveats {
    /// For each field, the rows in which its value is only in `_rest`. `None` until a table of release 0.3.0 has been counted.
    pub(crate) only_in_rest: Option<BTreeMap<String, u64>>,
    /// For each column, those that hold its field's values of other types.
    pub(crate) siblings: BTreeMap<String, Vec<String>>,
    #[serde(skip)]
    declared: BTreeSet<String>,
    #[serde(skip)]
    case_variants: BTreeMap<String, String>,
}

impl Caveats {
    pub(crate) fn of(version: &Version) -> Caveats {
        // A writer reports a damaged mapping.
        let schema = &version.mapped_schema().unwrap_or_else(|_| version.metadata.current_schema().clone());
        Caveats {
            only_in_rest: version.unfit(),
            siblings: siblings(schema),
            declared: declared_names(schema),
            case_variants: case_variants(schema),
        }
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        self.lines_since(&Caveats::default(), "")
    }

    /// Whether this field or column, or a map that contains it, has a declared type.
    fn is_declared(&self, name: &str) -> bool {
        self.declared.contains(name)
            || name.match_indices('.').any(|(end, _)| self.declared.contains(&name[..end]))
    }

    /// Describes new siblings, and the counts that have gained a digit, so that a steady trickle does not flood the log.
    /// `advice` ends the lines about fields without a declared type.
    pub(crate) fn lines_since(&self, earlier: &Caveats, advice: &str) -> Vec<String> {
        let mut lines = Vec::new();
        for (column, &rows) in self.only_in_rest.iter().flatten() {
            let before =
                earlier.only_in_rest.as_ref().and_then(|counts| counts.get(column)?.checked_ilog10());
            if rows.checked_ilog10() > before {
                let advice = if self.is_declared(column) { "" } else { advice };
                let unit = if rows == 1 { "row" } else { "rows" };
                lines.push(format!(
                    "column {column:?}: the value is only in _rest in {} {unit}{advice}",
                    HumanCount(rows)
                ));
            }
        }
        for (column, siblings) in &self.siblings {
            if earlier.siblings.get(column) != Some(siblings) {
                let is_declared = siblings.iter().chain([column]).any(|name| self.is_declared(name));
                let advice = if is_declared { "" } else { advice };
                let names: Vec<_> = siblings.iter().map(|name| format!("{name:?}")).collect();
                lines.push(format!(
                    "column {column:?}: values of other types are in {}{advice}",
                    names.join(", ")
                ));
            }
        }
        for (column, first) in &self.case_variants {
            if !earlier.case_variants.contains_key(column) {
                lines.push(format!(
                    "column {first:?}: values of the same key in another case are in {column:?}"
                ));
            }
        }
        lines
    }
}

#[test]
fn a_count_is_logged_when_it_appears_and_when_it_gains_a_digit() {
    let of = |rows| Caveats { only_in_rest: Some([("a.b".to_owned(), rows)].into()), ..Caveats::default() };
    assert_eq!(of(1).lines(), [r#"column "a.b": the value is only in _rest in 1 row"#]);
    assert_eq!([9, 10].map(|rows| of(rows).lines_since(&of(1), "").len()), [0, 1]);
}
