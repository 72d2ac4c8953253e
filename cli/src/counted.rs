//! Numbers with their noun.

/// `1 record`, `2 records`, `2 entries`.
pub(crate) fn counted(number: u64, noun: &str) -> String {
    match (number, noun) {
        (1, _) => format!("1 {noun}"),
        (_, "entry") => format!("{number} entries"),
        _ => format!("{number} {noun}s"),
    }
}

#[test]
fn nouns_agree_with_their_number() {
    assert_eq!(
        [counted(1, "entry"), counted(2, "entry"), counted(0, "rule")],
        ["1 entry", "2 entries", "0 rules"]
    );
}
