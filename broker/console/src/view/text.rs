//! Names, messages, numbers and times as pages show them.

use caudal_display::counted::number;
use caudal_display::escape::is_plain;
use caudal_display::size::show_size;
use caudal_display::time::show_time;
use caudal_display::total::Total;
use caudal_proto::v1::TopicPartitions;
use maud::{Markup, Render, html};

/// Stands for a value that is unknown or does not apply.
pub(crate) const NONE: &str = "–";

/// Text that a client has chosen. Characters that are invisible, or that would reorder the text, appear as marked escapes.
pub(crate) fn visible(text: &str) -> Markup {
    let is_hidden = |c: char| !is_plain(c) && !matches!(c, '\n' | '\t');
    html! {
        @for part in text.split_inclusive(is_hidden) {
            @match part.chars().next_back().filter(|last| is_hidden(*last)) {
                Some(last) => { (part[..part.len() - last.len_utf8()]) span.escape { (last.escape_default()) } }
                None => (part),
            }
        }
    }
}

/// A message of the broker as a sentence. It keeps its case if it begins with a name, such as that of a setting.
pub(crate) fn sentence(message: &str) -> String {
    let mut text = with_broker_names(message);
    let first = text.split(' ').next().unwrap_or_default();
    if !first.is_empty() && first.bytes().all(|byte| byte.is_ascii_lowercase()) {
        text[..1].make_ascii_uppercase();
    }
    if !text.ends_with(['.', '?']) {
        text.push('.');
    }
    text
}

/// Messages call a broker `node 3`, and pages call it `broker 3`. Quoted names and commands stay as they are.
pub(crate) fn with_broker_names(message: &str) -> String {
    let mut text = String::with_capacity(message.len());
    let mut is_quoted = false;
    let mut words = message.split_inclusive(' ').peekable();
    while let Some(word) = words.next() {
        let has_id =
            !is_quoted && words.peek().is_some_and(|next| next.starts_with(|c: char| c.is_ascii_digit()));
        text.push_str(match word {
            "node " if has_id => "broker ",
            "nodes " if has_id => "brokers ",
            _ => word,
        });
        is_quoted ^= word.matches(['"', '`']).count() % 2 == 1;
    }
    text
}

/// A [`sentence`] in which text between backticks is shown as code.
pub(crate) fn prose(message: &str) -> Markup {
    html! {
        @for (at, part) in sentence(message).split('`').enumerate() {
            @if at % 2 == 1 { code { (visible(part)) } } @else { (visible(part)) }
        }
    }
}

/// An unsigned number in groups of three digits.
pub(crate) fn count(value: impl TryInto<i64>) -> String {
    number(value.try_into().unwrap_or(i64::MAX))
}

/// `1 record`, `1,000 records`.
pub(crate) fn plural(value: impl TryInto<i64>, noun: &str) -> String {
    let value = count(value);
    format!("{value} {noun}{}", if value == "1" { "" } else { "s" })
}

/// A rate or a latency, with a decimal only if it is small.
pub(crate) fn decimal(value: f64) -> String {
    match value {
        0.0 => "0".to_owned(),
        ..0.1 => format!("{value:.2}"),
        ..10.0 => format!("{value:.1}").trim_end_matches(".0").to_owned(),
        _ => number(value.round() as i64),
    }
}

pub(crate) fn byte_rate(bytes_per_second: f64) -> String {
    format!("{}/s", show_size(bytes_per_second.round() as u64))
}

/// Removes the zeros that are of no use in a round number: `2.00 MiB/s` and `2m0s` become `2 MiB/s` and `2m`.
pub(crate) fn rounded(shown: &str) -> String {
    let zeros = [(".00 ", " "), (".0 ", " "), (".0s", "s"), ("m0s", "m"), ("h0m", "h"), ("d0h", "d")];
    zeros.iter().fold(shown.to_owned(), |label, (long, short)| label.replace(long, short))
}

/// The value, or a dash if it is unknown.
pub(crate) fn known(value: Option<impl Render>) -> Markup {
    html! { @if let Some(value) = value { (value) } @else { span.faint { (NONE) } } }
}

/// A total with its numbers in `unit`. It is less prominent if a part is unknown.
pub(crate) fn bounded(total: Total, unit: impl Fn(i64) -> String) -> Markup {
    html! { @if total.is_exact() { (total.show(unit)) } @else { span.faint { (total.show(unit)) } } }
}

/// Partitions by topic, with consecutive numbers as ranges: `orders 0–3, 7`.
pub(crate) fn partition_list(topics: &[TopicPartitions]) -> Markup {
    html! {
        @if topics.is_empty() { span.faint { "None" } }
        @for topic in topics { span.tag { b { (topic.topic) } " " (ranges(&topic.partitions)) } " " }
    }
}

pub(crate) fn ranges(numbers: &[i32]) -> String {
    let runs = numbers.chunk_by(|one, next| next - one == 1).map(|run| match run {
        [first, .., last] => format!("{first}–{last}"),
        _ => run[0].to_string(),
    });
    runs.collect::<Vec<_>>().join(", ")
}

/// A time in UTC, as the CLI prints it, but with a space after the date.
pub(crate) fn time(ms: i64) -> Markup {
    let exact = show_time(ms);
    html! {
        @match exact.trim_end_matches('Z').split_once('T').filter(|_| ms >= 0) {
            Some((date, time)) => time datetime=(exact) { span.faint { (date) } " " (time) },
            None => (if ms == -1 { NONE } else { &exact }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_stays_text_and_invisible_characters_are_shown() {
        assert_eq!(
            visible("<b a=\"1\">é\u{202e}\n\r").into_string(),
            "&lt;b a=&quot;1&quot;&gt;é<span class=\"escape\">\\u{202e}</span>\n<span class=\"escape\">\\r</span>"
        );
    }

    #[test]
    fn a_sentence_keeps_the_case_of_names() {
        let sentences = ["topic x exists", "retention.ms is invalid.", "élan", ""].map(sentence);
        assert_eq!(sentences, ["Topic x exists.", "retention.ms is invalid.", "élan.", "."]);
    }

    #[test]
    fn a_sentence_calls_a_node_a_broker_except_in_quotes() {
        assert_eq!(
            sentence("node 3 coordinates \"my node 1\": see `x node 2`, node ids and node 4"),
            "Broker 3 coordinates \"my node 1\": see `x node 2`, node ids and broker 4."
        );
    }

    #[test]
    fn small_numbers_have_decimals() {
        assert_eq!(
            [0.0, 0.04, 2.0, 2.54, 9.99, 1234.5].map(decimal),
            ["0", "0.04", "2", "2.5", "10", "1,235"]
        );
    }
}
