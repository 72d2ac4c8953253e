//! The known name that a mistyped one was meant to be.

/// Characters of a word that are compared: the cost is the product of both lengths, and no candidate is as long.
const LONGEST: usize = 60;

const SEPARATORS: [char; 4] = ['.', '_', '-', ' '];

/// Settings count milliseconds, so `retention.hours` means `retention.ms`.
const TIME_UNITS: [&str; 4] = ["days", "hours", "minutes", "seconds"];

/// The candidate most like `word`, among those that are near it. Among equals the first wins.
///
/// A candidate is near if the word is a slip of it, or of its first or last parts: `retention` is near `retention.ms`.
pub fn nearest<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let word = match word.rsplit_once(SEPARATORS) {
        Some((stem, unit)) if TIME_UNITS.contains(&unit) => letters(stem) + "ms",
        _ => letters(word),
    };
    let is_near = |candidate: &&str| {
        let cuts = candidate.match_indices(SEPARATORS).map(|(at, _)| candidate.split_at(at));
        cuts.flat_map(<[&str; 2]>::from).chain([*candidate]).any(|part| is_slip(&word, &letters(part)))
    };

    let near = candidates.into_iter().filter(is_near);
    near.min_by_key(|candidate| strsim::damerau_levenshtein(&word, &letters(candidate)))
}

/// Case and separators do not count, so that `retentionMs` finds `retention.ms`.
fn letters(name: &str) -> String {
    name.chars()
        .take(LONGEST)
        .filter(|letter| !SEPARATORS.contains(letter))
        .collect::<String>()
        .to_lowercase()
}

/// Allows one edit from four letters on, two from seven, and one for every five in long names.
fn is_slip(word: &str, name: &str) -> bool {
    let length = word.len().max(name.len());
    let edits_max = (length.saturating_sub(1) / 3).min(2).max(length / 5);
    strsim::damerau_levenshtein(word, name) <= edits_max
}

#[cfg(test)]
mod tests {
    use super::nearest;

    const NAMES: [&str; 6] =
        ["local.retention.ms", "retention.ms", "retention.bytes", "segment.ms", "security.key", "order"];

    #[test]
    fn a_slip_finds_the_name() {
        for (word, name) in [
            ("retention.byte", "retention.bytes"),
            ("retentionms", "retention.ms"),
            ("RETENTION_MS", "retention.ms"),
            ("retention", "retention.ms"),
            ("retention.hours", "retention.ms"),
            ("sgement.ms", "segment.ms"),
            ("key", "security.key"),
            ("oder", "order"),
        ] {
            assert_eq!(nearest(word, NAMES), Some(name), "{word}");
        }
    }

    #[test]
    fn a_word_that_is_like_no_name_finds_none() {
        for word in ["partition", "replicationFactor", "security.foo", "owner", "", &"x".repeat(1 << 20)] {
            assert_eq!(nearest(word, NAMES), None, "{word:.20}");
        }
    }
}
