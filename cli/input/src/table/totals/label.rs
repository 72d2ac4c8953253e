//! The words that announce a total.

use crate::table::number;
use crate::table::rows::{Row, trim};

/// A row that begins with one of these is suspect even if its numbers are no sums.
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

/// These only confirm a sum.
const WORDS: &str = "overall result subtotals ergebnis teilergebnis insgesamt totaux somme totales subtotales totais soma somma \
    totali subtotale subtotaal eindtotaal ialt delsumma samtals yhteensä välisumma kokku kopā viso ogółem łącznie celkem součet \
    mezisoučet spolu összesen végösszeg ukupno skupaj toplam σύνολο σύνολα итого итог всего всього разом підсумок общо укупно \
    jumlah tổng कुल المجموع الإجمالي مجموع جمع סה\"כ סה״כ";

/// The same in scripts without spaces between words.
const ENDINGS: &[&str] =
    &["合計", "合计", "小計", "小计", "総計", "總計", "总计", "集計", "汇总", "합계", "소계", "총계", "รวม"];

/// How a row begins.
#[derive(Clone, Copy, Default, PartialEq)]
pub(in crate::table) enum Label {
    #[default]
    None,
    /// Such as `Total Drinks`, but also the customer `Total Wine`.
    Word,
    /// A label such as `Total:`, a number, and little else.
    Total,
}

impl Label {
    pub(in crate::table) fn of(row: &Row) -> Label {
        let Some(first) = row.values().next().filter(|first| first.starts_with(char::is_alphanumeric)) else {
            return Label::None;
        };
        let label =
            trim(&first[..first.bytes().position(|byte| matches!(byte, b':' | b'(')).unwrap_or(first.len())]);
        let is_exact = is_label(label);
        let has_word =
            |(first, rest): (&str, &str)| is_label(first) || rest.rsplit(' ').next().is_some_and(is_label);
        if !is_exact && !label.split_once(' ').is_some_and(has_word) {
            return Label::None;
        }
        let (values, numbers) =
            (row.values().count(), row.values().filter(|text| number::is_number(text)).count());
        let (texts, blanks) = (values.saturating_sub(numbers + 1), row.fields.len() - values);
        match numbers {
            0 => Label::None,
            _ if is_exact && texts <= blanks || texts == 0 && blanks > 0 => Label::Total,
            _ => Label::Word,
        }
    }
}

fn is_label(text: &str) -> bool {
    // Most texts differ from all labels in their first letter.
    let first = text.bytes().next().map(|byte| byte.to_ascii_lowercase());
    matches!(first, Some(b'g' | b'r' | b's' | b't' | b'z' | 0x80..))
        && LABELS.iter().any(|label| text.eq_ignore_ascii_case(label))
}

/// Whether any field begins or ends with a word for a total.
pub(super) fn has_word(row: &Row) -> bool {
    row.values().filter(|text| text.contains(char::is_alphabetic)).any(|text| {
        let text = text.to_lowercase();
        let mut words = text.split([' ', ':', '(', ')', '*', '_']).filter(|word| !word.is_empty());
        let is_known = |word: &str| {
            is_label(word)
                || WORDS.split(' ').any(|known| known == word)
                || ENDINGS.iter().any(|ending| word.ends_with(ending))
        };
        words.next().is_some_and(is_known) || words.next_back().is_some_and(is_known)
    })
}

#[test]
fn the_quick_test_passes_every_label() {
    assert!(LABELS.iter().all(|label| is_label(label)));
}
