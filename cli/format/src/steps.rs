//! A format for reading, as a list of steps for each record.

use super::lex::{Token, lex};
use super::number::{FORMS, Form};
use super::text::{CODINGS, Coding};

/// The steps of a format.
#[derive(Debug, Clone)]
pub struct Steps {
    pub(super) steps: Vec<Step>,
    /// Whether the format holds `%k`.
    pub has_key: bool,
    /// Whether it holds `%t`.
    pub has_topic: bool,
}

/// One step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Step {
    /// Exactly these bytes.
    Literal(Vec<u8>),
    /// A number.
    Number(Target, Form),
    /// Reads nothing: the number is in the format.
    Fixed(Target, u64),
    /// A text.
    Text(Field, Coding, Extent),
    /// As many headers as an earlier number said.
    Headers(Vec<Step>),
}

/// What a number is used for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Target {
    /// The length of the text that follows.
    Length(Field),
    /// How many headers follow.
    Headers,
    /// The partition.
    Partition,
    /// The timestamp in milliseconds.
    Timestamp,
}

/// A text of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Field {
    Topic,
    Key,
    Value,
}

/// How the end of a text is found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Extent {
    /// By its length, which was read before.
    Length,
    /// It ends before these bytes, which are read too.
    Before(Vec<u8>),
    /// It ends with the input.
    Rest,
}

impl Steps {
    /// Whether each record is a line: it ends with `
    /// `, and no text has its length in front.
    pub fn reads_lines(&self) -> bool {
        let sized = |step: &Step| matches!(step, Step::Text(_, _, Extent::Length));
        let Some(Step::Text(_, _, Extent::Before(end)) | Step::Literal(end)) = self.steps.last() else {
            return false;
        };
        end.ends_with(b"\n") && !self.steps.iter().any(sized)
    }

    /// Whether each record is a single line of text with a key. A blank line cannot be such a record.
    pub(crate) fn skips_blank_lines(&self) -> bool {
        let is_binary = matches!(self.steps.first(), Some(Step::Number(_, form)) if form.width().is_some());
        self.has_key && self.reads_lines() && newlines(&self.steps) == 1 && !is_binary
    }

    /// Parses a format. The error is one line.
    pub fn new(layout: &str) -> Result<Steps, String> {
        let steps = steps(layout, false)?;
        if steps.is_empty() {
            return Err("the format is empty: use '%v\\n' for one value per line".to_owned());
        }
        let has = |field| steps.iter().any(|step| matches!(step, Step::Text(found, ..) if *found == field));
        let (has_key, has_topic) = (has(Field::Key), has(Field::Topic));
        let reads_bytes = steps.iter().any(|step| !matches!(step, Step::Fixed(..)));
        if !reads_bytes {
            return Err(format!("{layout:?} does not read any input"));
        }
        Ok(Steps { steps, has_key, has_topic })
    }
}

/// How many newlines the literals of a format contain.
fn newlines(steps: &[Step]) -> usize {
    let count = |step: &Step| match step {
        Step::Literal(bytes) | Step::Text(_, _, Extent::Before(bytes)) => {
            bytes.iter().filter(|byte| **byte == b'\n').count()
        }
        Step::Headers(inner) => newlines(inner),
        _ => 0,
    };
    steps.iter().map(count).sum()
}

fn steps(layout: &str, in_headers: bool) -> Result<Vec<Step>, String> {
    let mut steps: Vec<Step> = Vec::new();
    let mut seen: Vec<Target> = Vec::new();
    let mut texts: Vec<Field> = Vec::new();
    let mut tokens = lex(layout)?.into_iter().peekable();
    while let Some(token) = tokens.next() {
        let (letter, modifier) = match token {
            Token::Literal(bytes) => {
                steps.push(Step::Literal(bytes));
                continue;
            }
            Token::Field { letter, modifier } => (letter, modifier),
        };
        if in_headers && !matches!(letter, 'k' | 'K' | 'v' | 'V') {
            return Err(format!("%{letter} is not allowed inside %h{{…}}: use %k, %K, %v or %V"));
        }
        if let Some(field) = field_of(letter) {
            if texts.contains(&field) {
                return Err(format!("%{letter} appears twice in {layout:?}"));
            }
            texts.push(field);
            let sized = seen.contains(&Target::Length(field));
            let delimiter =
                if sized { None } else { tokens.next_if(|next| matches!(next, Token::Literal(_))) };
            let last = tokens.peek().is_none() && !in_headers;
            steps.push(text(letter, field, modifier.as_deref(), sized, delimiter, last)?);
        } else if letter == 'h' {
            steps.push(headers(modifier.as_deref(), &seen)?);
        } else {
            let step = number(letter, modifier.as_deref())?;
            let (Step::Number(target, _) | Step::Fixed(target, _)) = step else { continue };
            let late = matches!(target, Target::Length(field) if texts.contains(&field));
            if late || seen.contains(&target) {
                return Err(format!(
                    "%{letter} appears twice, or after the field whose length it gives, in {layout:?}"
                ));
            }
            seen.push(target);
            steps.push(step);
        }
    }
    Ok(steps)
}

fn field_of(letter: char) -> Option<Field> {
    Some(match letter {
        't' => Field::Topic,
        'k' => Field::Key,
        'v' => Field::Value,
        _ => return None,
    })
}

fn text(
    letter: char,
    field: Field,
    modifier: Option<&str>,
    sized: bool,
    delimiter: Option<Token>,
    last: bool,
) -> Result<Step, String> {
    let coding = Coding::parse(modifier).ok_or_else(|| {
        let modifier = modifier.unwrap_or_default();
        let size = letter.to_ascii_uppercase();
        format!("%{letter}{{{modifier}}}: unknown encoding; use one of {CODINGS}; for a length, put %{size} before the field")
    })?;
    let extent = match delimiter {
        Some(Token::Literal(bytes)) => Extent::Before(bytes),
        _ if sized => Extent::Length,
        _ if last => Extent::Rest,
        _ => {
            let size = letter.to_ascii_uppercase();
            return Err(format!(
                "the end of %{letter} is ambiguous: put a delimiter after it, or its length %{size} before it"
            ));
        }
    };
    Ok(Step::Text(field, coding, extent))
}

fn headers(modifier: Option<&str>, seen: &[Target]) -> Result<Step, String> {
    if !seen.contains(&Target::Headers) {
        return Err("%h must be preceded by the header count: %H{2} or %H".to_owned());
    }
    let inner = modifier.ok_or("%h requires a header format in braces, such as %h{%k=%v }")?;
    let inner = steps(inner, true)?;
    if !inner.iter().any(|step| matches!(step, Step::Text(Field::Key, ..))) {
        return Err("%h{…} must contain the header key, %k".to_owned());
    }
    Ok(Step::Headers(inner))
}

fn number(letter: char, modifier: Option<&str>) -> Result<Step, String> {
    let target = match letter {
        'T' => Target::Length(Field::Topic),
        'K' => Target::Length(Field::Key),
        'V' => Target::Length(Field::Value),
        'H' => Target::Headers,
        'p' => Target::Partition,
        'd' => Target::Timestamp,
        'o' | 'e' => {
            return Err(format!("%{letter} is assigned by the broker and cannot be used in an input format"));
        }
        _ => {
            return Err(format!(
                "unknown input format specifier %{letter}: use one of %t %T %k %K %v %V %h %H %p %d %%"
            ));
        }
    };
    let Some(modifier) = modifier else {
        return Ok(Step::Number(target, Form::Ascii));
    };
    if let Some(form) = Form::parse(modifier) {
        return Ok(Step::Number(target, form));
    }
    match modifier.parse::<u64>() {
        Ok(number) if number > 0 && matches!(target, Target::Length(_) | Target::Headers) => {
            Ok(Step::Fixed(target, number))
        }
        _ => Err(format!(
            "%{letter}{{{modifier}}}: unknown number format; use one of {FORMS}, or a fixed length such as %{letter}{{4}}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_that_read_nothing_certain_are_refused() {
        for layout in [
            "",
            "%K{4}",
            "%k%v",
            "%v%K{4}%k",
            "%k %k\n",
            "%k%K\n",
            "%h{%k=%v }\n",
            "%H{2}%h\n",
            "%H{2}%h{%v }\n",
            "%H{2}%h{%k}\n",
            "%H{2}%h{%p%k }\n",
            "%o %v\n",
            "%e %v\n",
            "%v{json}\n",
            "%K{0}%k",
            "%p{4}%v\n",
            "%i %v\n",
        ] {
            assert!(Steps::new(layout).is_err(), "{layout}");
        }
    }

    #[test]
    fn lines_end_with_a_newline_and_nothing_else() {
        let reads_lines = |layout| Steps::new(layout).unwrap().reads_lines();
        assert!(reads_lines("%v\\n") && reads_lines("%k\\t%v\\r\\n") && reads_lines("%v %p\\n"));
        assert!(
            !reads_lines("%v")
                && !reads_lines("%V{big32}%v")
                && !reads_lines("%V %v\\n")
                && !reads_lines("%v;")
        );
    }

    #[test]
    fn a_literal_behind_an_unsized_text_ends_it() {
        let steps = Steps::new("%k\t%v").unwrap();
        assert!(steps.has_key && !steps.has_topic);
        assert_eq!(
            steps.steps,
            vec![
                Step::Text(Field::Key, Coding::Raw, Extent::Before(b"\t".to_vec())),
                Step::Text(Field::Value, Coding::Raw, Extent::Rest),
            ]
        );
    }
}
