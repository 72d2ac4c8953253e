//! Finds the delimiter and the header in the first rows.

use std::cmp::Reverse;

use super::first_row::{Doubt, FirstRow};
use super::rows::{Row, Rows};
use super::value::Kind;
use crate::encoding::Text;
use crate::error::excerpt;
use crate::limits::SAMPLE_ROWS;
use crate::{Delimiter, Error, LineRange, Options, Problem};

/// A tab is first because it wins a tie: values rarely contain one.
const DELIMITERS: [u8; 4] = *b"\t,;|";

pub(super) struct Layout {
    pub(super) delimiter: u8,
    /// The data begins after this line.
    pub(super) header_line: u64,
    pub(super) has_header: bool,
    /// The names as written, which may be empty or repeated.
    pub(super) header: Vec<String>,
}

/// What detection needs to know about a row.
struct Shape {
    line: u64,
    /// With a wrong delimiter, each line of a quoted value is a row, so delimiters are compared by lines.
    lines: usize,
    fields: usize,
    values: usize,
    /// Whether it has a value that is unlikely to be a column name.
    has_data: bool,
    kinds: Vec<Option<Kind>>,
    is_comment: bool,
    begins_blank: bool,
    /// Whether it is a pair such as `Shop:,Main`.
    is_caption: bool,
}

impl Shape {
    fn of(row: &Row) -> Shape {
        let is_year = |text: &str| matches!(text.parse(), Ok(1900..2100));
        let has_year_columns = row.values().filter(|text| is_year(text)).count() > 1;
        let kinds: Vec<Option<Kind>> = row.fields.iter().map(|text| Kind::of(text.trim())).collect();
        let is_data = |(text, kind): (&str, &Option<Kind>)| {
            kind.is_some_and(|kind| kind != Kind::Text) && !(has_year_columns && is_year(text.trim()))
        };
        Shape {
            line: row.line,
            lines: 1 + row.fields.as_slice().matches(['\r', '\n']).count(),
            fields: row.fields.len(),
            values: row.values().count(),
            has_data: row.fields.iter().zip(&kinds).any(is_data),
            kinds,
            is_comment: row.trimmed(0).starts_with('#'),
            begins_blank: row.trimmed(0).is_empty(),
            is_caption: row.values().map(|text| text.ends_with(':')).eq([true, false]),
        }
    }
}

/// `text` returns the input from its beginning. Excel's `sep=` line is added to the lines that `options` skips.
pub(super) fn detect(
    text: &impl Fn() -> Text,
    options: &mut Options,
    warnings: &mut Vec<String>,
) -> Result<Layout, Error> {
    let beginning = String::from_utf8_lossy(text().fill()?).to_lowercase();
    if options.header_line.is_none() && options.delimiter.is_none() {
        check_format(&beginning)?;
    }
    if let Some(delimiter) = announced_delimiter(&beginning) {
        options.delimiter.get_or_insert(delimiter);
        options.skip_lines.push(LineRange(1..=1));
    }
    let rows = |delimiter| Rows::new(text(), delimiter, options);
    let delimiter = match options.delimiter {
        Some(delimiter) => delimiter.0,
        None => find_delimiter(&rows)?,
    };
    if !options.names.is_empty() {
        return Ok(Layout { delimiter, header_line: 0, has_header: false, header: options.names.clone() });
    }
    let (header_line, doubt) = match options.header_line {
        Some(line) => (line, None),
        None => {
            let (shapes, outcome) = sample(rows(delimiter));
            outcome?;
            find_header(&shapes)?
        }
    };
    let (mut rows, mut row) = (rows(delimiter), Row::default());
    while rows.read(&mut row)? && row.line < header_line {
        let title = excerpt(&row.values().collect::<Vec<_>>().join(" "));
        warnings.push(format!(
            "skipped line {} above the header, {title:?}; --header-line overrides this",
            row.line
        ));
    }
    if row.line != header_line || row.fields.is_empty() {
        return Err(Problem::NoHeader.at(header_line));
    }
    if row.fields.len() == 1 && options.delimiter.is_none() {
        warnings.push("found only one column; if there are more, pass --delimiter".to_owned());
    }
    match doubt.map_or(FirstRow::Header, |doubt| doubt.resolve(&row)) {
        FirstRow::Header => {}
        FirstRow::Unclear => {
            return Err(Problem::Header("it contains a number, a date or an email address").at(header_line));
        }
        FirstRow::Data => {
            warnings.push(format!(
                "line {header_line} is read as data, and the columns are named column_1 and so on; --names or --header-line \
                 overrides this"
            ));
            let header = (1..=row.fields.len()).map(|number| format!("column_{number}")).collect();
            return Ok(Layout { delimiter, header_line: header_line - 1, has_header: false, header });
        }
    }
    Ok(Layout {
        delimiter,
        header_line,
        has_header: true,
        header: row.fields.iter().map(|name| name.trim().to_owned()).collect(),
    })
}

fn check_format(beginning: &str) -> Result<(), Error> {
    let first: String = beginning.chars().filter(|letter| !letter.is_whitespace()).take(16).collect();
    let begins = |prefixes: &[&str]| prefixes.iter().any(|prefix| first.starts_with(prefix));
    let (format, advice) = if begins(&["{\"", "[{", "[[", "[\"", "[]"]) {
        ("JSON", "pass --input json")
    } else if begins(&["<!doctype", "<html", "<?xml", "<table"]) {
        ("HTML or XML", "export the data as CSV")
    } else if begins(&["```"]) {
        ("a Markdown code block", "remove the lines with ```")
    } else {
        return Ok(());
    };
    Err(Error::WrongFormat { format, advice })
}

fn announced_delimiter(beginning: &str) -> Option<Delimiter> {
    let line = beginning.split(['\r', '\n']).next()?;
    let (delimiter, rest) = line.trim_start_matches('"').strip_prefix("sep=")?.split_at_checked(1)?;
    delimiter.parse().ok().filter(|_| !rest.contains(char::is_alphanumeric))
}

/// The first rows, up to an error.
fn sample(mut rows: Rows) -> (Vec<Shape>, Result<(), Error>) {
    let (mut shapes, mut row) = (Vec::new(), Row::default());
    while shapes.len() < SAMPLE_ROWS {
        match rows.read(&mut row) {
            Ok(true) => shapes.push(Shape::of(&row)),
            end => return (shapes, end.map(drop)),
        }
    }
    (shapes, Ok(()))
}

/// The delimiter that splits the most lines. Those with the most common number of fields count twice. Only far more fields break a tie.
fn find_delimiter(rows: &impl Fn(u8) -> Rows) -> Result<u8, Error> {
    let mut candidates = Vec::new();
    for delimiter in DELIMITERS {
        let (shapes, _) = sample(rows(delimiter));
        let Some(first) = shapes.iter().position(|shape| shape.fields > 1) else { continue };
        let split = || shapes.iter().filter(|shape| shape.fields > 1);
        // Otherwise it only occurs in a few values.
        if first == 0 || split().count() * 2 > shapes.len() - first {
            let lines = |shape: &Shape| shape.lines;
            let even = split()
                .map(|shape| split().filter(|other| other.fields == shape.fields).map(lines).sum::<usize>())
                .max();
            candidates.push((
                split().map(lines).sum::<usize>() + even.unwrap_or(0),
                delimiter,
                shapes[first].line,
                shapes[first].fields,
            ));
        }
    }
    candidates.sort_by_key(|(score, delimiter, _, fields)| Reverse((*score, *delimiter == b'\t', *fields)));
    match candidates[..] {
        [(best, one, line, more), (second, other, _, fewer), ..]
            if best == second && one != b'\t' && more < 4 * fewer =>
        {
            Err(Problem::Delimiter(one.into(), other.into()).at(line))
        }
        [(_, delimiter, ..), ..] => Ok(delimiter),
        [] => Ok(b','),
    }
}

/// The line of the first row that is not a title, and its surroundings if it may be data.
fn find_header(shapes: &[Shape]) -> Result<(u64, Option<Doubt>), Error> {
    let index = (0..shapes.len())
        .find(|index| !is_title(&shapes[*index], &shapes[index + 1..]))
        .ok_or(Error::Empty)?;
    let (header, below) = (&shapes[index], &shapes[index + 1..]);
    let names = header.values + usize::from(header.begins_blank);
    let is_fuller = |other: &Shape| other.values > names && !other.has_data;
    // In a table of text, nothing but an empty line distinguishes a title from an incomplete header.
    let follows_title = index > 0 && shapes[index - 1].line + 1 == header.line;
    // A comma in a title can make it wider than the table, and so can a header whose last columns are never filled.
    if matches!(below, [next, first, ..] if !next.has_data && first.has_data)
        && below.iter().all(|other| other.fields == below[0].fields && other.fields < header.values)
    {
        return Err(Problem::Header("the line below it could be the header too").at(header.line));
    }
    if header.has_data {
        let has_titles = shapes[..index].iter().any(|title| !title.is_comment);
        let doubt = Doubt::new(below.iter().map(|other| &other.kinds[..]), has_titles);
        return Ok((header.line, Some(doubt)));
    }
    let doubt = if below
        .iter()
        .find(|other| other.values > names)
        .is_some_and(|other| is_fuller(other) && other.fields <= header.fields)
    {
        "a later row has more names"
    } else if follows_title
        && !below.iter().any(|other| other.has_data)
        && header.values <= 2 * shapes[index - 1].values
    {
        "the line above it could be the header too"
    } else {
        return Ok((header.line, None));
    };
    Err(Problem::Header(doubt).at(header.line))
}

/// Whether a row has far fewer values than the rows below it.
fn is_title(shape: &Shape, below: &[Shape]) -> bool {
    // Data frames are saved without a name for their index.
    if shape.begins_blank && shape.values + 1 == shape.fields {
        return false;
    }
    let mut values: Vec<usize> = below.iter().map(|other| other.values).collect();
    values.sort_unstable();
    let is_sparse = values.get(values.len() / 2).is_some_and(|median| shape.values * 2 <= *median);
    is_sparse
        || (shape.values == 1 && below.first().is_some_and(|next| next.values > 2 && !next.has_data))
        || (shape.is_caption && !below.is_empty())
        || (shape.values <= 2
            && below.last().is_some_and(|last| last.fields > shape.fields)
            && is_table_below(shape, below))
}

/// Whether the rows from the first wider one on all have the same width, and begin with names.
fn is_table_below(shape: &Shape, below: &[Shape]) -> bool {
    let table: Vec<&Shape> = below.iter().skip_while(|other| other.fields <= shape.fields).collect();
    matches!(table[..], [header, _, ..]
        if !header.has_data && header.values > shape.values && table.iter().all(|row| row.fields == header.fields))
}
