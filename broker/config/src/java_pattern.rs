//! Rewrites a regular expression from Java's syntax into that of [`regex`], for compilation without Unicode mode.
//!
//! What has no equivalent, such as look-around, is either rejected here or copied for the compiler to reject.

/// Java's names of the POSIX classes. They match only ASCII.
const POSIX_CLASSES: [&str; 13] = [
    "Lower", "Upper", "ASCII", "Alpha", "Digit", "Alnum", "Punct", "Graph", "Print", "Blank", "Cntrl",
    "XDigit", "Space",
];

/// The deepest nesting of character classes, which bounds the recursion.
const CLASS_DEPTH_MAX: usize = 16;

/// One character, or a predefined class of them.
enum Item {
    Literal(char),
    /// In a syntax that is valid both inside and outside of a character class.
    Class(String),
}

struct Translator<'a> {
    rest: &'a str,
    /// The pattern has had the flag `i`.
    ignores_case: bool,
    /// The current class has characters beyond ASCII.
    needs_unicode: bool,
}

/// Returns `None` if the pattern is invalid or not supported.
pub(super) fn translate(pattern: &str) -> Option<String> {
    let unquoted = expand_quotations(pattern);
    let mut translator = Translator { rest: &unquoted, ignores_case: false, needs_unicode: false };
    let mut result = String::new();
    while !translator.rest.is_empty() {
        result.push_str(&translator.element()?);
    }
    Some(result)
}

/// Replaces each `\Q…\E` with its characters as `\x{…}`.
fn expand_quotations(pattern: &str) -> String {
    let mut result = String::new();
    let mut characters = pattern.chars();
    while let Some(character) = characters.next() {
        if character != '\\' {
            result.push(character);
        } else if let Some(rest) = characters.as_str().strip_prefix('Q') {
            let (quoted, after) = rest.split_once(r"\E").unwrap_or((rest, ""));
            for literal in quoted.chars() {
                result.push_str(&format!(r"\x{{{:x}}}", u32::from(literal)));
            }
            characters = after.chars();
        } else {
            result.push(character);
            result.extend(characters.next());
        }
    }
    result
}

fn literal(character: char) -> String {
    regex::escape(character.encode_utf8(&mut [0; 4]))
}

impl<'a> Translator<'a> {
    fn take(&mut self) -> Option<char> {
        let character = self.rest.chars().next()?;
        self.rest = &self.rest[character.len_utf8()..];
        Some(character)
    }

    fn skip(&mut self, prefix: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(prefix) else { return false };
        self.rest = rest;
        true
    }

    /// Reads `{text}`, or else `length` bytes.
    fn argument(&mut self, length: usize) -> Option<&'a str> {
        let (argument, rest) = match self.rest.strip_prefix('{') {
            Some(braced) => braced.split_once('}')?,
            None => self.rest.split_at_checked(length)?,
        };
        self.rest = rest;
        Some(argument)
    }

    /// Translates the next element outside of a character class.
    fn element(&mut self) -> Option<String> {
        // A subject has no line break, so `\Z` is the end of the text.
        for (java, anchor) in [(r"\A", r"\A"), (r"\z", r"\z"), (r"\Z", r"\z"), (r"\b", r"\b"), (r"\B", r"\B")]
        {
            if self.skip(java) {
                return Some(anchor.to_owned());
            }
        }
        if let Some(group) = self.rest.strip_prefix("(?") {
            let flags = group.split(|it: char| !it.is_ascii_alphabetic() && it != '-').next()?;
            // The other flags have another meaning in `regex`, or none.
            if !flags.chars().all(|flag| "ims-".contains(flag)) {
                return None;
            }
            self.ignores_case |= flags.contains('i');
        }
        self.needs_unicode = false;
        let class = match self.take()? {
            '[' => self.class(1)?,
            '\\' => match self.escape()? {
                Item::Literal(character) => return Some(literal(character)),
                Item::Class(class) => class,
            },
            other => return Some(other.to_string()),
        };
        if !self.needs_unicode {
            return Some(class);
        }
        // In Unicode mode, `(?i)k` also matches the Kelvin sign, whose lower case would then spell another user's name.
        (!self.ignores_case).then(|| format!("(?u:{class})"))
    }

    /// Translates a character class after its opening bracket.
    fn class(&mut self, depth: usize) -> Option<String> {
        if depth > CLASS_DEPTH_MAX {
            return None;
        }
        let opening = if self.skip("^") { "[^" } else { "[" };
        let mut members = String::new();
        // A closing bracket is a literal if it comes first.
        while members.is_empty() || !self.skip("]") {
            if self.skip("[") {
                members.push_str(&self.class(depth + 1)?);
            } else if self.skip("&&") {
                members.push_str("&&");
            } else {
                members.push_str(&self.member()?);
            }
        }
        Some(format!("{opening}{members}]"))
    }

    /// Translates a character, a range or a predefined class. No range begins with a class, so the hyphen of `[\w-.]` is a literal.
    fn member(&mut self) -> Option<String> {
        let first = match self.item()? {
            Item::Literal(character) => character,
            Item::Class(class) => return Some(class),
        };
        if self.rest.starts_with("-]") || self.rest.starts_with("-[") || !self.skip("-") {
            return Some(literal(first));
        }
        let Item::Literal(last) = self.item()? else { return None };
        Some(format!("{}-{}", literal(first), literal(last)))
    }

    fn item(&mut self) -> Option<Item> {
        let item = match self.take()? {
            '\\' => self.escape()?,
            other => Item::Literal(other),
        };
        self.needs_unicode |= matches!(item, Item::Literal(character) if !character.is_ascii());
        Some(item)
    }

    /// Reads what follows a backslash.
    fn escape(&mut self) -> Option<Item> {
        let letter = self.take()?;
        let negation = if letter.is_ascii_uppercase() { "^" } else { "" };
        let posix = |name: &str| Item::Class(format!("[[:{negation}{}:]]", name.to_ascii_lowercase()));
        match letter {
            'd' | 'D' => Some(posix("digit")),
            's' | 'S' => Some(posix("space")),
            'w' | 'W' => Some(posix("word")),
            'p' | 'P' => {
                let name = self.argument(1)?;
                if POSIX_CLASSES.contains(&name) {
                    return Some(posix(name));
                }
                // Of Unicode's properties, only the general categories, such as `L` and `Nd`, are supported.
                let category = name.strip_prefix("Is").unwrap_or(name);
                self.needs_unicode = true;
                (category.len() <= 2).then(|| Item::Class(format!(r"\{letter}{{{category}}}")))
            }
            'x' | 'u' => {
                let digits = self.argument(if letter == 'x' { 2 } else { 4 })?;
                char::from_u32(u32::from_str_radix(digits, 16).ok()?).map(Item::Literal)
            }
            't' => Some(Item::Literal('\t')),
            'n' => Some(Item::Literal('\n')),
            'r' => Some(Item::Literal('\r')),
            'f' => Some(Item::Literal('\x0c')),
            _ if letter.is_ascii_alphanumeric() => None,
            _ => Some(Item::Literal(letter)),
        }
    }
}
