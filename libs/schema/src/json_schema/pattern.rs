//! ECMA-262 patterns, parsed by `regex-syntax` and matched by simulating an automaton. The `regex` crate has no look-around,
//! which zod and pydantic generate, and its work cannot be charged to a budget.

use regex_syntax::hir::{Class, Hir, HirKind, Look, Repetition};

use super::limits::{Budget, PATTERN_BYTES_MAX, PATTERN_NESTING_MAX};

const SPACE: &str = r"\t-\r \xa0\x{1680}\x{2000}-\x{200a}\x{2028}\x{2029}\x{202f}\x{205f}\x{3000}\x{feff}";
const LOOK_AROUND: [(&str, &str); 4] =
    [("?=", "ahead"), ("?!", "not_ahead"), ("?<=", "behind"), ("?<!", "not_behind")];
/// The index of [`State::Match`].
const MATCH: usize = 0;

#[derive(Debug)]
enum State {
    Match,
    Character { ranges: Box<[(char, char)]>, next: usize },
    Either(usize, usize),
    Assert { look: Look, next: usize },
    Around { start: usize, behind: bool, negated: bool, next: usize },
}

#[derive(Debug)]
pub(super) struct Pattern {
    pub(super) source: Box<str>,
    pub(super) bytes: usize,
    states: Vec<State>,
    start: usize,
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.source == other.source
    }
}

impl Pattern {
    pub(super) fn new(source: &str, bytes_max: usize) -> Result<Self, String> {
        if source.len() > PATTERN_BYTES_MAX {
            return Err(format!("it is longer than {PATTERN_BYTES_MAX} bytes"));
        }
        let mut parser = regex_syntax::ParserBuilder::new().nest_limit(PATTERN_NESTING_MAX).build();
        let hir = parser.parse(&translate(source)).map_err(|error| match error {
            regex_syntax::Error::Parse(error) => error.kind().to_string(),
            regex_syntax::Error::Translate(error) => error.kind().to_string(),
            error => error.to_string(),
        })?;
        // Unicode classes are expensive to parse even if they leave no state behind.
        let bytes = source.len() + 4096 * (source.matches("\\p").count() + source.matches("\\P").count());
        let mut builder = Builder { states: vec![State::Match], bytes, bytes_max };
        let start = builder.build(&hir, MATCH, false)?;
        builder.states.shrink_to_fit();
        Ok(Self { source: source.into(), bytes: builder.bytes, states: builder.states, start })
    }

    /// Whether the pattern matches anywhere in `text`.
    pub(super) fn matches(&self, text: &str, budget: &mut Budget) -> bool {
        if !budget.spend(4 + self.states.len() / 64) {
            return false;
        }
        let anchored = matches!(self.states[self.start], State::Assert { look: Look::Start, .. });
        let visited = vec![0; self.states.len()];
        Search { states: &self.states, text, visited, round: 0, budget }.run(self.start, 0, false, anchored)
    }
}

/// Rewrites what ECMA-262 and `regex-syntax` read differently. A look-around becomes a named group.
fn translate(source: &str) -> String {
    let (mut out, mut rest, mut in_class) = (String::new(), source, false);
    while let Some(c) = rest.chars().next() {
        rest = &rest[c.len_utf8()..];
        let (text, consumed) = match c {
            '\\' => escape(rest, in_class),
            '[' | '&' | '~' if in_class => (format!("\\{c}"), 0),
            '-' if in_class && rest.starts_with('-') => (r"-\-".to_owned(), 1),
            ']' => {
                in_class = false;
                (c.to_string(), 0)
            }
            _ if in_class => (c.to_string(), 0),
            '[' if rest.starts_with("^]") => ("(?s:.)".to_owned(), 2),
            '[' => {
                in_class = true;
                (c.to_string(), 0)
            }
            '.' => (r"[^\n\r\x{2028}\x{2029}]".to_owned(), 0),
            '{' if !rest.starts_with(|c: char| c.is_ascii_digit()) => (r"\{".to_owned(), 0),
            '(' => match LOOK_AROUND.iter().find(|(prefix, _)| rest.starts_with(prefix)) {
                Some((prefix, name)) => (format!("(?<{name}{}>", out.len()), prefix.len()),
                None if rest.starts_with("?<") || rest.starts_with("?P<") => {
                    (c.to_string(), rest.find('>').map_or(0, |end| end + 1))
                }
                None => (c.to_string(), 0),
            },
            _ => (c.to_string(), 0),
        };
        out.push_str(&text);
        rest = &rest[consumed..];
    }
    out
}

/// Translates the text after a backslash, and returns how many bytes of it were used.
fn escape(rest: &str, in_class: bool) -> (String, usize) {
    let Some(c) = rest.chars().next() else { return ("\\".to_owned(), 0) };
    let class = |ranges: &str| {
        // In `[\w-.]`, the hyphen is a literal.
        let hyphen = in_class && rest[1..].starts_with('-');
        let (not, suffix) = (if c.is_ascii_uppercase() { "^" } else { "" }, if hyphen { r"\-" } else { "" });
        (format!("[{not}{ranges}]{suffix}"), 1 + usize::from(hyphen))
    };
    match (c, rest.as_bytes().get(1)) {
        ('d' | 'D', _) => class("0-9"),
        ('w' | 'W', _) => class("0-9A-Za-z_"),
        ('s' | 'S', _) => class(SPACE),
        ('b', _) if in_class => (r"\x08".to_owned(), 1),
        ('b' | 'B', _) => (format!(r"(?-u:\{c})"), 1),
        ('0', next) if !next.is_some_and(u8::is_ascii_digit) => (r"\x00".to_owned(), 1),
        ('c', Some(letter)) if letter.is_ascii_alphabetic() => (format!(r"\x{:02x}", letter % 32), 2),
        ('p' | 'P' | 'u', Some(b'{')) => (format!("\\{c}{{"), 2),
        _ if c.is_ascii_alphanumeric() => (format!("\\{c}"), 1),
        _ => (format!(r"\x{{{:x}}}", u32::from(c)), c.len_utf8()),
    }
}

struct Builder {
    states: Vec<State>,
    bytes: usize,
    bytes_max: usize,
}

impl Builder {
    fn add(&mut self, state: State) -> usize {
        self.bytes += size_of::<State>();
        self.states.push(state);
        self.states.len() - 1
    }

    fn character(&mut self, ranges: Box<[(char, char)]>, next: usize) -> usize {
        self.bytes += 16 + size_of_val(&*ranges);
        self.add(State::Character { ranges, next })
    }

    /// Returns the state that matches `hir` and continues with `next`. A look-behind reads `backward`.
    fn build(&mut self, hir: &Hir, next: usize, backward: bool) -> Result<usize, &'static str> {
        self.bytes += 1;
        if self.bytes > self.bytes_max {
            return Err("it is too large with its repetitions expanded; use maxLength to limit the length");
        }
        Ok(match hir.kind() {
            HirKind::Empty => next,
            HirKind::Literal(literal) => {
                let text = String::from_utf8_lossy(&literal.0);
                let add = |next, c| self.character([(c, c)].into(), next);
                if backward { text.chars().fold(next, add) } else { text.chars().rfold(next, add) }
            }
            HirKind::Class(Class::Unicode(class)) => {
                self.character(class.iter().map(|range| (range.start(), range.end())).collect(), next)
            }
            HirKind::Class(Class::Bytes(class)) => self.character(
                class.iter().map(|range| (range.start().into(), range.end().into())).collect(),
                next,
            ),
            HirKind::Look(look @ (Look::Start | Look::End | Look::WordAscii | Look::WordAsciiNegate)) => {
                self.add(State::Assert { look: *look, next })
            }
            HirKind::Look(_) => return Err("multi-line mode is not supported"),
            HirKind::Repetition(repetition) => self.repeat(repetition, next, backward)?,
            HirKind::Capture(group) => match &group.name {
                None => self.build(&group.sub, next, backward)?,
                Some(name) => {
                    let (behind, negated) = (name.contains("behind"), name.starts_with("not"));
                    let start = self.build(&group.sub, MATCH, behind)?;
                    self.add(State::Around { start, behind, negated, next })
                }
            },
            HirKind::Concat(parts) => {
                let add = |next, part| self.build(part, next, backward);
                if backward {
                    parts.iter().try_fold(next, add)?
                } else {
                    parts.iter().try_rfold(next, add)?
                }
            }
            HirKind::Alternation(parts) => {
                let mut start = self.build(&parts[0], next, backward)?;
                for part in &parts[1..] {
                    let other = self.build(part, next, backward)?;
                    start = self.add(State::Either(start, other));
                }
                start
            }
        })
    }

    fn repeat(
        &mut self,
        repetition: &Repetition,
        next: usize,
        backward: bool,
    ) -> Result<usize, &'static str> {
        let mut start = next;
        if let Some(max) = repetition.max {
            for _ in repetition.min..max {
                let body = self.build(&repetition.sub, start, backward)?;
                start = self.add(State::Either(body, next));
            }
        } else {
            start = self.add(State::Match);
            self.states[start] = State::Either(self.build(&repetition.sub, start, backward)?, next);
        }
        (0..repetition.min).try_fold(start, |next, _| self.build(&repetition.sub, next, backward))
    }
}

struct Search<'a> {
    states: &'a [State],
    text: &'a str,
    /// The last round in which each state was active. The budget keeps rounds from overflowing.
    visited: Vec<u32>,
    round: u32,
    budget: &'a mut Budget,
}

impl Search<'_> {
    fn run(&mut self, start: usize, mut at: usize, backward: bool, anchored: bool) -> bool {
        let (mut active, mut following) = (vec![start], Vec::new());
        while !active.is_empty() {
            self.round += 1;
            let round = self.round;
            let c =
                if backward { self.text[..at].chars().next_back() } else { self.text[at..].chars().next() };
            while let Some(state) = active.pop() {
                if !self.budget.spend(1) {
                    return false;
                }
                if std::mem::replace(&mut self.visited[state], round) == round {
                    continue;
                }
                match self.states[state] {
                    State::Match => return true,
                    State::Character { ref ranges, next } => {
                        following.extend(c.is_some_and(|c| contains(ranges, c)).then_some(next));
                    }
                    State::Either(first, second) => active.extend([first, second]),
                    State::Assert { look, next } => active.extend(self.holds(look, at).then_some(next)),
                    State::Around { start, behind, negated, next } => {
                        active.extend((self.run(start, at, behind, true) != negated).then_some(next));
                    }
                }
            }
            let Some(c) = c else { break };
            at = if backward { at - c.len_utf8() } else { at + c.len_utf8() };
            following.extend((!anchored).then_some(start));
            std::mem::swap(&mut active, &mut following);
        }
        false
    }

    fn holds(&self, look: Look, at: usize) -> bool {
        let word = |c: char| c.is_ascii_alphanumeric() || c == '_';
        match look {
            Look::Start => at == 0,
            Look::End => at == self.text.len(),
            _ => {
                (self.text[..at].ends_with(word) != self.text[at..].starts_with(word))
                    == (look == Look::WordAscii)
            }
        }
    }
}

fn contains(ranges: &[(char, char)], c: char) -> bool {
    ranges.get(ranges.partition_point(|(_, last)| *last < c)).is_some_and(|(first, _)| *first <= c)
}
