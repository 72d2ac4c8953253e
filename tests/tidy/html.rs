//! Text from records, names and clients must never become markup in the console.

use crate::source::{Source, has_word};

/// The ways to bypass the escaping of `maud`, and to parse a string as HTML in the browser.
const UNESCAPED: &[&str] = &[
    "PreEscaped",
    "render_to",
    "innerHTML",
    "outerHTML",
    "insertAdjacentHTML",
    "setHTMLUnsafe",
    "document.write",
];

/// Every use of one of them in the broker.
pub(crate) fn breaches(sources: &[Source]) -> Vec<String> {
    let mut found = Vec::new();
    for source in sources.iter().filter(|source| source.path.starts_with("broker/")) {
        let code = if source.path.ends_with(".js") { &source.text } else { &source.code };
        for (number, line) in (1..).zip(code.lines()) {
            let used = UNESCAPED.iter().filter(|word| has_word(line, word));
            found.extend(used.map(|word| format!("{}:{number}: `{word}` does not escape text", source.path)));
        }
    }
    found
}

#[test]
fn unescaped_html_is_found() {
    let found = |path: &str, text: &str| breaches(&[Source::new(path, text)]).len();
    assert_eq!(found("broker/console/src/a.rs", "html! { (maud::PreEscaped(key)) }"), 1);
    assert_eq!(found("broker/console/assets/a.js", "row.innerHTML = key;"), 1);
    assert_eq!(found("broker/console/src/a.rs", "html! { (key) } // not PreEscaped"), 0);
}
