//! The key of a record in a list. Keys often have a common prefix, so a long one is shortened in the middle.

use std::ops::Range;

use maud::{Markup, html};

use super::text::visible;
use super::value::Value;

/// The end of a key that is always visible. The stylesheet reserves as many columns for it.
const TAIL_BYTES: usize = 16;

/// The same for a binary key, whose bytes take three columns each.
const BINARY_TAIL_BYTES: usize = TAIL_BYTES / 3;

/// The columns of a key that fits into the narrowest table column.
const SHORT_COLUMNS: usize = 8;

/// Tells the stylesheet how wide the table column must be; `None` for a short key.
pub(crate) fn key_width(key: &[u8]) -> Option<&'static str> {
    // A binary key follows a tag that is five columns wide.
    let columns = Value::new(key, TAIL_BYTES + 1).text().map_or(5 + 3 * key.len(), |_| key.len());
    match columns {
        0..=SHORT_COLUMNS => None,
        _ if columns <= TAIL_BYTES => Some("medium"),
        _ => Some("long"),
    }
}

/// The key on one line, with `found` highlighted.
pub(crate) fn key_line(key: &[u8], found: Option<Range<usize>>) -> Markup {
    let whole = Value::new(key, key.len());
    let Some(text) = whole.text() else {
        let Some(split) = key.len().checked_sub(BINARY_TAIL_BYTES).filter(|split| *split > 0) else {
            return whole.line(None);
        };
        return html! {
            span.head { (Value::new(&key[..split], split).in_hex().line(None)) }
            @for byte in &key[split..] { (format_args!(" {byte:02x}")) }
        };
    };
    if text.len() <= TAIL_BYTES {
        return whole.line(found);
    }
    let split = text.ceil_char_boundary(text.len() - TAIL_BYTES);
    let found = found.unwrap_or(0..0);
    let in_head = (found.start < split).then(|| found.start..found.end.min(split));
    let in_tail = found.start.max(split)..found.end.max(split);
    html! {
        span.head { (Value::new(&key[..split], split).line(in_head)) }
        (visible(&text[split..in_tail.start]))
        @if !in_tail.is_empty() { mark { (visible(&text[in_tail.clone()])) } }
        (visible(&text[in_tail.end..]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_key_follows_the_part_that_may_be_cut() {
        let text = format!("{}/2026/order-0017", "注".repeat(10_000));
        assert!(key_line(text.as_bytes(), None).into_string().ends_with("…</span>/2026/order-0017"));
        let binary: Vec<u8> = (0..=255).collect();
        assert!(key_line(&binary, None).into_string().ends_with("</span> fb fc fd fe ff"));
    }

    proptest::proptest! {
        #[test]
        fn a_match_is_highlighted_in_both_parts(before in "[a注]{0,9}", needle in "[bé]{1,9}", after in "[a注]{0,9}") {
            let key = format!("{before}{needle}{after}");
            let line = key_line(key.as_bytes(), Some(before.len()..before.len() + needle.len())).into_string();
            let spans = ["head", "found", "before", "after"].map(|class| format!("<span class=\"{class}\">"));
            let tags = spans.iter().map(String::as_str).chain(["</span>", "<bdi dir=\"ltr\">", "</bdi>", "</mark><mark>"]);
            let joined = tags.fold(line, |line, tag| line.replace(tag, ""));
            proptest::prop_assert_eq!(joined, format!("{before}<mark>{needle}</mark>{after}"));
        }
    }
}
