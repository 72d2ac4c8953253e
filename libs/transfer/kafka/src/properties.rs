//! Reads Java's properties format, and the options of a JAAS login module.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::str::Chars;

use crate::limits::FILE_BYTES_MAX;

/// Why a properties file cannot be used. No message repeats a password or a key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages explain the cases and their fields")]
pub enum PropertiesError {
    #[error("cannot read {}: {cause}", path.display())]
    Read { path: PathBuf, cause: String },
    #[error("{}, line {line}: {cause}", path.display())]
    Syntax { path: PathBuf, line: usize, cause: &'static str },
    #[error("{}: {key}: {cause}", path.display())]
    Value { path: PathBuf, key: &'static str, cause: String },
}

/// The entries of a file. It has no `Debug`, because it contains passwords.
#[derive(Default)]
pub(crate) struct Properties {
    path: PathBuf,
    entries: BTreeMap<String, String>,
}

pub(crate) fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(io::Error::other(format!("it is larger than {} MiB", FILE_BYTES_MAX >> 20)));
    }
    Ok(bytes)
}

impl Properties {
    pub(crate) fn read(path: &Path) -> Result<Properties, PropertiesError> {
        let bytes = read_file(path)
            .map_err(|error| PropertiesError::Read { path: path.into(), cause: error.to_string() })?;
        let syntax = |cause| move |line| PropertiesError::Syntax { path: path.into(), line, cause };
        let text = caudal_text::decode(&bytes).map_err(syntax("not valid UTF-8: save the file as UTF-8"))?;
        let entries =
            parse(&text).map_err(syntax(r"\u needs four hexadecimal digits: write a backslash as \\"))?;
        Ok(Properties { path: path.into(), entries })
    }

    /// The settings for a schema registry, without their prefix. Unless it has TLS settings, it shares Kafka's certificates.
    pub(crate) fn of_registry(mut self) -> Properties {
        let own = self.entries.iter().filter_map(|(key, value)| {
            Some((key.strip_prefix("schema.registry.")?.to_owned(), value.clone()))
        });
        let own: Vec<_> = own.collect();
        let has_tls = own.iter().any(|(key, _)| key.starts_with("ssl."));
        self.entries.retain(|key, _| !key.starts_with(if has_tls { "ssl." } else { "ssl.endpoint." }));
        self.entries.extend(own);
        self
    }

    /// The value of a key, even if it is empty.
    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.entries.get(key).map(|value| value.trim())
    }

    /// The first of `keys` that has a value, and that value.
    pub(crate) fn first(&self, keys: &[&'static str]) -> Option<(&'static str, &str)> {
        keys.iter().find_map(|key| Some((*key, self.get(key).filter(|value| !value.is_empty())?)))
    }

    pub(crate) fn invalid(&self, key: &'static str, cause: impl Into<String>) -> PropertiesError {
        PropertiesError::Value { path: self.path.clone(), key, cause: cause.into() }
    }
}

/// Parses a text as `java.util.Properties` does. The error is the line of an invalid escape.
pub(crate) fn parse(text: &str) -> Result<BTreeMap<String, String>, usize> {
    let mut entries = BTreeMap::new();
    let text = text.replace("\r\n", "\n");
    let mut lines = text.split(['\n', '\r']).map(str::trim_ascii_start).zip(1usize..);
    while let Some((mut line, number)) = lines.next() {
        if line.is_empty() || line.starts_with(['#', '!']) {
            continue;
        }
        let mut entry = String::new();
        while line.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1 {
            entry.push_str(&line[..line.len() - 1]);
            line = lines.next().map_or("", |(next, _)| next);
        }
        entry.push_str(line);
        let mut rest = entry.chars();
        let is_separator = |one: char| one == '=' || one == ':' || one.is_ascii_whitespace();
        let key = unescape(&mut rest, is_separator).ok_or(number)?;
        let value = rest.as_str().trim_ascii_start();
        let value = value.strip_prefix(['=', ':']).unwrap_or(value).trim_ascii_start();
        entries.insert(key, unescape(&mut value.chars(), |_| false).ok_or(number)?);
    }
    Ok(entries)
}

/// Consumes and unescapes the text before the first unescaped character for which `is_end` holds.
fn unescape(rest: &mut Chars<'_>, is_end: impl Fn(char) -> bool) -> Option<String> {
    // Java writes characters outside the basic plane as two escapes.
    let mut units = Vec::new();
    while let Some(next) = rest.clone().next().filter(|next| !is_end(*next)) {
        rest.next();
        let next = match (next, if next == '\\' { rest.next() } else { None }) {
            (_, Some('u')) => {
                let unit = (0..4).try_fold(0, |unit, _| Some(unit * 16 + rest.next()?.to_digit(16)?))?;
                units.push(unit as u16);
                continue;
            }
            (_, Some('n')) => '\n',
            (_, Some('r')) => '\r',
            (_, Some('t')) => '\t',
            (_, Some('f')) => '\x0c',
            (_, Some(literal)) | (literal, None) => literal,
        };
        units.extend_from_slice(next.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).ok()
}

/// The options in `MODULE FLAG name="value" …;`, or `None` if the text has another form.
pub(crate) fn jaas_options(text: &str) -> Option<BTreeMap<String, String>> {
    let is_word_end = |one: char| one.is_whitespace() || one == ';';
    let (_module, rest) = text.trim().split_once(char::is_whitespace)?;
    let mut rest = rest.trim_start().trim_start_matches(char::is_alphabetic).trim_start();
    let mut options = BTreeMap::new();
    while !rest.is_empty() && !rest.starts_with(';') {
        let (name, value) = rest.split_once('=')?;
        let mut chars = value.trim_start().chars();
        let value = match chars.clone().next()? {
            quote @ ('"' | '\'') => {
                chars.next();
                let value = unescape(&mut chars, |one| one == quote)?;
                chars.next()?;
                value
            }
            _ => unescape(&mut chars, is_word_end)?,
        };
        options.insert(name.trim().to_owned(), value);
        rest = chars.as_str().trim_start();
    }
    Some(options)
}
