//! One key of a table in the file, and the errors for a mistyped one.

use toml::de::DeValue;

use super::Located;
use crate::values::nearest;

pub(super) struct Entry {
    pub(super) key: String,
    pub(super) line: usize,
    /// A single value or the items of an array; `None` for a date, or for an array of anything but strings.
    words: Option<Vec<String>>,
}

/// The errors of these methods complete a sentence that begins with the key.
impl Entry {
    pub(super) fn new(key: String, line: usize, value: &DeValue<'_>) -> Entry {
        let words = match value {
            DeValue::Array(items) => {
                items.iter().map(|item| item.get_ref().as_str().map(str::to_owned)).collect()
            }
            other => scalar(other).map(|word| vec![word]),
        };
        Entry { key, line, words }
    }

    pub(super) fn words(&self) -> Result<Vec<String>, String> {
        self.words.clone().ok_or_else(|| "must be a string, a number, true or false".to_owned())
    }

    /// The value as the broker takes it.
    pub(super) fn text(&self) -> Result<String, String> {
        Ok(self.words()?.join(","))
    }

    /// The items of a list whose names have no commas, so that one string can hold several, as in a flag.
    pub(super) fn names(&self) -> Result<Vec<String>, String> {
        let text = self.text()?;
        Ok(text.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect())
    }

    pub(super) fn flag(&self) -> Result<bool, String> {
        self.text()?.trim().parse().map_err(|_| "must be true or false".to_owned())
    }

    pub(super) fn located<T>(&self, value: T) -> Located<T> {
        Located { value, line: self.line }
    }
}

fn scalar(value: &DeValue<'_>) -> Option<String> {
    match value {
        DeValue::String(text) => Some(text.to_string()),
        DeValue::Integer(integer) => {
            Some(i128::from_str_radix(integer.as_str(), integer.radix()).ok()?.to_string())
        }
        DeValue::Float(float) => Some(float.as_str().to_owned()),
        DeValue::Boolean(boolean) => Some(boolean.to_string()),
        DeValue::Array(_) | DeValue::Datetime(_) | DeValue::Table(_) => None,
    }
}

/// The key that a word was meant to be. `synonyms` are pairs of a word that other tools use and its key.
pub(super) fn meant<'a>(word: &str, keys: &[&'a str], synonyms: &[(&'a str, &'a str)]) -> Option<&'a str> {
    let near = nearest(word, keys.iter().copied().chain(synonyms.iter().map(|(synonym, _)| *synonym)))?;
    Some(synonyms.iter().find(|(synonym, _)| *synonym == near).map_or(near, |(_, key)| *key))
}

/// Completes a sentence that begins with the unknown key.
pub(super) fn unknown(word: &str, keys: &[&str], synonyms: &[(&str, &str)]) -> String {
    match meant(word, keys, synonyms) {
        Some(key) => format!("is unknown; did you mean {key:?}?"),
        None => format!("is unknown: use one of {}", keys.join(", ")),
    }
}
