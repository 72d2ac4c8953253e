//! Two texts side by side, with marks on the lines that only one of them has.

use maud::{Markup, html};

use super::text::{plural, visible};
use crate::json::{self, Token};
use crate::limits::COMPARISON_STEPS_MAX;

/// A comparison of an older text with a newer one.
pub(crate) struct Difference<'a> {
    lines: [Vec<&'a str>; 2],
    /// For each line, whether the other text lacks it. `None` if the texts differ too much.
    changed: Option<[Vec<bool>; 2]>,
}

impl<'a> Difference<'a> {
    pub(crate) fn new(texts: [&'a str; 2]) -> Difference<'a> {
        let lines = texts.map(|text| text.lines().collect::<Vec<_>>());

        // In JSON, a line gains a comma when another one is added after it.
        let [old, new] = lines
            .each_ref()
            .map(|lines| lines.iter().map(|line| line.trim_end_matches(',')).collect::<Vec<_>>());
        Difference { changed: changed_lines(&old, &new), lines }
    }

    pub(crate) fn summary(&self) -> String {
        let Some(changed) = &self.changed else {
            return "The differences are too many to be marked.".to_owned();
        };
        match changed.each_ref().map(|lines| lines.iter().filter(|is_changed| **is_changed).count()) {
            [0, 0] => "No lines differ.".to_owned(),
            [removed, added] => {
                format!("{} added, {} removed.", plural(added, "line"), plural(removed, "line"))
            }
        }
    }

    /// The older text and the newer one.
    pub(crate) fn blocks(&self) -> [Markup; 2] {
        [0, 1].map(|side| {
            html! {
                pre { code.compared {
                    @for (at, line) in self.lines[side].iter().enumerate() {
                        @let is_changed = self.changed.as_ref().is_some_and(|changed| changed[side][at]);
                        @if !is_changed { span { (visible(line)) "\n" } }
                        @else if side == 0 { del.bad { (visible(line)) "\n" } }
                        @else { ins.good { (visible(line)) "\n" } }
                    }
                } }
            }
        })
    }
}

/// JSON with one member on each line, so that its white space makes no difference. Other text is unchanged.
pub(crate) fn in_lines(text: &str, is_cut: bool) -> String {
    if !json::is_document(text, is_cut) {
        return text.to_owned();
    }

    let mut lines = String::new();
    for (indent, token, text) in json::indented(text) {
        if let Some(indent) = indent {
            lines.extend(["\n", &indent]);
        }
        lines.push_str(if token == Token::Colon { ": " } else { text });
    }
    lines
}

/// Finds the fewest lines to remove from `old` and add to `new`, with Myers' algorithm. `None` if that takes too many steps.
fn changed_lines(old: &[&str], new: &[&str]) -> Option<[Vec<bool>; 2]> {
    // `reached[edits][removals]` is the most lines of `old` that so many edits can cover, if so many of them are removals.
    let mut reached: Vec<Vec<u32>> = Vec::new();
    let mut steps_left = COMPARISON_STEPS_MAX;

    loop {
        let edits = reached.len();
        let mut row = Vec::with_capacity(edits + 1);
        for removals in 0..=edits {
            let start = reached.last().map_or(0, |previous| last_edit(previous, removals).1);
            let new_start = start + edits - 2 * removals;
            let pairs = old.iter().skip(start).zip(new.iter().skip(new_start));
            let equal = pairs.take_while(|(one, other)| one == other).count();
            if start + equal == old.len() && new_start + equal == new.len() {
                return Some(trace_back(&reached, removals, [old.len(), new.len()]));
            }

            steps_left = steps_left.checked_sub(1 + equal)?;
            row.push(u32::try_from(start + equal).ok()?);
        }
        reached.push(row);
    }
}

/// Whether the best path with so many removals ends in a removal, and the lines of `old` that it covers after that edit.
fn last_edit(previous: &[u32], removals: usize) -> (bool, usize) {
    let by_addition = previous.get(removals).map(|covered| (false, *covered as usize));
    let by_removal = removals.checked_sub(1).map(|fewer| (true, previous[fewer] as usize + 1));
    let best = by_removal.into_iter().chain(by_addition).max_by_key(|(_, covered)| *covered);
    best.expect("invariant: a row has an entry for each number of removals")
}

/// Marks the edits of the path that has reached the ends of both texts.
fn trace_back(reached: &[Vec<u32>], mut removals: usize, lengths: [usize; 2]) -> [Vec<bool>; 2] {
    let [mut removed, mut added] = lengths.map(|length| vec![false; length]);
    for (earlier_edits, previous) in reached.iter().enumerate().rev() {
        match last_edit(previous, removals) {
            (true, covered) => {
                removed[covered - 1] = true;
                removals -= 1;
            }
            (false, covered) => added[covered + earlier_edits - 2 * removals] = true,
        }
    }
    [removed, added]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn longest_common(old: &[&str], new: &[&str]) -> usize {
        match (old, new) {
            ([one, old @ ..], [other, new @ ..]) if one == other => 1 + longest_common(old, new),
            ([_, old_rest @ ..], [_, new_rest @ ..]) => {
                longest_common(old_rest, new).max(longest_common(old, new_rest))
            }
            _ => 0,
        }
    }

    proptest::proptest! {
        #[test]
        fn the_unmarked_lines_are_the_most_that_both_texts_have(old in "([abc]\n){0,8}", new in "([abc]\n){0,8}") {
            let Difference { lines, changed } = Difference::new([&old, &new]);
            let changed = changed.unwrap();
            let [kept_old, kept_new] = [0, 1].map(|side| {
                let kept = lines[side].iter().zip(&changed[side]).filter(|(_, is_changed)| !**is_changed);
                kept.map(|(line, _)| *line).collect::<Vec<_>>()
            });
            proptest::prop_assert_eq!(kept_old.len(), longest_common(&lines[0], &lines[1]));
            proptest::prop_assert_eq!(kept_old, kept_new);
        }
    }

    #[test]
    fn neither_the_white_space_of_json_nor_a_new_comma_is_a_difference() {
        let [old, new] = [r#"{"a":1}"#, "{ \"a\" : 1,\n\t\"b\": 2 }"].map(|text| in_lines(text, false));
        assert_eq!(Difference::new([&old, &new]).summary(), "1 line added, 0 lines removed.");
    }

    #[test]
    fn a_comparison_that_takes_too_long_says_so() {
        let summary = |lines| Difference::new([&"a\n".repeat(lines), &"b\n".repeat(lines)]).summary();
        assert_eq!(summary(700), "700 lines added, 700 lines removed.");
        assert_eq!(summary(800), "The differences are too many to be marked.");
    }
}
