//! The words that announce a total.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::LazyLock;

use crate::table::number;
use crate::table::rows::{Row, trim};

/// A row that begins with one of these is suspect even if its numbers are no sums.
const LABELS: &str = "total,totals,grand total,subtotal,sub-total,sum,summe,gesamt,gesamtsumme,gesamtergebnis,zwischensumme,\
    total général,sous-total,total general,totale,totaal,totalt,summa,suma,razem,итого,合計,合计";

/// These only confirm a sum.
const WORDS: &str = "overall result subtotals ergebnis teilergebnis insgesamt totaux somme totales subtotales totais soma somma \
    totali subtotale subtotaal eindtotaal ialt delsumma samtals yhteensä välisumma kokku kopā viso ogółem łącznie celkem součet \
    mezisoučet spolu összesen végösszeg ukupno skupaj toplam σύνολο σύνολα итог всего всього разом підсумок общо укупно \
    jumlah tổng कुल المجموع الإجمالي مجموع جمع סה\"כ סה״כ";

/// The same in scripts without spaces between words.
const ENDINGS: &[&str] =
    &["合計", "合计", "小計", "小计", "総計", "總計", "总计", "集計", "汇总", "합계", "소계", "총계", "รวม"];

/// The labels and words by their length in bytes, because every field is looked up.
static BY_LENGTH: LazyLock<[Vec<&str>; 32]> = LazyLock::new(|| {
    let all = LABELS.split(',').chain(WORDS.split(' '));
    std::array::from_fn(|length| all.clone().filter(|word| word.len() == length).collect())
});

/// How clearly a row calls itself a total.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::table) enum Label {
    #[default]
    None,
    /// A field begins or ends with a word for a total, as in `Total Wine,Austin,10.50`.
    Word,
    /// The row begins with such a field and has little other text, as in `Total Drinks,60`.
    Phrase,
    /// A field is nothing but such a word.
    Field,
    /// A label such as `Total:`, a number, and little else.
    Total,
}

impl Label {
    /// Also returns a hash of the field with the label.
    pub(super) fn of(row: &Row) -> (Label, u64) {
        let mut best = (Label::None, 0);
        for (index, text) in row.values().enumerate().filter(|(_, text)| has_word(text)) {
            let name = trim(text.split([':', '(']).next().unwrap_or(text)).to_lowercase();
            let numbers =
                row.values().filter(|text| number::is_number(trim(text.trim_end_matches('%')))).count();
            let values = row.values().count();
            let is_heading = index == 0 && values.saturating_sub(numbers + 1) <= row.fields.len() - values;
            let label = match is_heading {
                _ if numbers == 0 => Label::None,
                true if LABELS.split(',').any(|label| label == name) => Label::Total,
                _ if is_word(name.trim_matches(['*', ' '])) => Label::Field,
                // A final `sum` is as often part of a name, such as `Dim Sum` or `Lump sum`.
                true if !name.ends_with(" sum") => Label::Phrase,
                _ => Label::Word,
            };
            best = best.max((label, BuildHasherDefault::<DefaultHasher>::new().hash_one(text)));
        }
        best
    }
}

fn is_word(text: &str) -> bool {
    let is_listed = |text: &str| {
        BY_LENGTH
            .get(text.len())
            .is_some_and(|words| words.iter().any(|word| word.eq_ignore_ascii_case(text)))
    };
    if text.is_ascii() {
        return text.starts_with(char::is_alphabetic) && is_listed(text);
    }
    is_listed(&text.to_lowercase()) || ENDINGS.iter().any(|ending| text.ends_with(ending))
}

/// Whether the text begins or ends with a word for a total.
pub(super) fn has_word(text: &str) -> bool {
    // This is a shortcut for numbers and dates.
    if matches!(text.as_bytes(), [_] | [b'0'..=b'9' | b'-', .., b'0'..=b'9']) {
        return false;
    }
    let mut words = text.split([' ', ':', '(', ')', '*', '_']).filter(|word| !word.is_empty());
    // The second word matters in `Grand total (EUR)`.
    words.by_ref().take(2).any(is_word) || words.next_back().is_some_and(is_word)
}
