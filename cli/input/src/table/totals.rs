//! Recognizes rows that summarize the data, and would be counted twice in a sum.

use super::column::Column;
use super::number;
use super::rows::Row;

const LABELS: &[&str] = &[
    "total",
    "totals",
    "grand total",
    "subtotal",
    "sub-total",
    "sum",
    "summe",
    "gesamt",
    "gesamtsumme",
    "gesamtergebnis",
    "zwischensumme",
    "total général",
    "sous-total",
    "total general",
    "totale",
    "totaal",
    "totalt",
    "summa",
    "suma",
    "razem",
    "Итого",
    "合計",
    "合计",
];

fn is_label(text: &str) -> bool {
    LABELS.iter().any(|label| text.eq_ignore_ascii_case(label))
}

/// Whether the row has a label such as `Total:`, a number, and little else.
pub(super) fn is_labelled(row: &Row) -> bool {
    let label =
        row.values().next().and_then(|first| first.split([':', '(']).next()).unwrap_or_default().trim_end();
    let is_exact = is_label(label);
    if !is_exact && !has_label_word(label) {
        return false;
    }
    let (values, numbers) =
        (row.values().count(), row.values().filter(|text| number::is_number(text)).count());
    let (texts, blanks) = (values - numbers - 1, row.fields.len() - values);
    // `Berlin Total` is a subtotal, but `Total Wine` is a customer.
    numbers > 0 && if is_exact { texts <= blanks } else { texts == 0 && blanks > 0 }
}

fn has_label_word(text: &str) -> bool {
    let mut words = text.split(' ');
    words.next().is_some_and(is_label) || words.next_back().is_some_and(is_label)
}

/// Whether a field is the sum of its column.
pub(super) fn has_sum(row: &Row, columns: &[Column]) -> bool {
    columns.iter().enumerate().any(|(index, column)| column.sums_to(row.trimmed(index)))
}

/// Whether the last row is a total without a known label, or a remark. `rows` is the number of rows above it.
pub(super) fn is_footer(row: &Row, columns: &[Column], rows: u64) -> bool {
    let always_filled = || columns.iter().enumerate().filter(|(_, column)| rows > 0 && column.values == rows);
    let gaps = always_filled().filter(|(index, _)| row.trimmed(*index).is_empty()).count();
    let texts = row.values().filter(|text| !number::is_number(text)).count();
    let is_remark = gaps > 1 && texts == 1 && row.values().count() == 1;
    // The ids 1, 2 and 3 also end with a sum.
    let has_id = number::is_number(row.trimmed(0)) && rows == 2;
    let is_unusual = (gaps > 0 && texts <= gaps && !has_id) || row.values().any(has_label_word);
    is_remark || (is_unusual && has_sum(row, columns))
}
