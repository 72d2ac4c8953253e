//! Numbers with their noun.

/// `1 record`, `2 records`, `2 entries`.
pub fn counted(number: u64, noun: &str) -> String {
    match (number, noun) {
        (1, _) => format!("1 {noun}"),
        (_, "entry") => format!("{number} entries"),
        _ => format!("{number} {noun}s"),
    }
}

/// A whole number in groups of three digits.
pub fn number(value: i64) -> String {
    let digits = value.unsigned_abs().to_string();
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    if value < 0 { format!("-{text}") } else { text }
}

#[test]
fn nouns_agree_with_their_number() {
    assert_eq!(
        [counted(1, "entry"), counted(2, "entry"), counted(0, "rule")],
        ["1 entry", "2 entries", "0 rules"]
    );
}
