//! Which column a field belongs to, and what a new column is called.
//!
//! A column is normally named after its field. If it cannot be, or if the field is identified by a Protobuf number, the column's
//! comment records the field. `mapping.rs` restores these comments after the table's owner has changed a name or a comment.
//! If several columns have the same field, those after the first are its siblings, for values of other types.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use iceberg::spec::{NestedField, NestedFieldRef, Schema};

use crate::column::Declared;
use crate::evolve::children;
use crate::source::{SourceColumn, is_source_column};
use crate::value::quoted;

/// Iceberg's metadata columns, and the partition field. Engines reject a table with a top-level column of one of these names.
const RESERVED: &[&str] = &[
    "_change_ordinal",
    "_change_type",
    "_commit_snapshot_id",
    "_deleted",
    "_file",
    "_last_updated_sequence_number",
    "_partition",
    "_pos",
    "_row_id",
    "_spec_id",
    "_src_time_day",
];

const TAG_PREFIX: &str = "Protobuf field ";
const SOURCE_PREFIX: &str = "Source field ";
const DECLARED_PREFIX: &str = "Declared as ";
const BLANK_NOTE: &str = "Only empty strings so far";
const JSON_NOTE: &str = "Any value, as JSON text";

/// How a column is filled. It is the first sentence of the column's comment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Note {
    None,
    /// The first value other than `""` or a dash determines the type.
    Blank,
    /// For values that no type fits, or that would exceed a limit.
    Json,
    /// It takes all values of its field.
    Declared(Declared),
}

impl Note {
    pub(crate) fn of_column(column: &NestedField) -> Note {
        Note::split(column.doc.as_deref()).0
    }

    /// The note of a comment, and the text after it.
    pub(crate) fn split(comment: Option<&str>) -> (Note, &str) {
        let comment = comment.unwrap_or_default();
        match comment.split_once(". ").unwrap_or((comment, "")) {
            (BLANK_NOTE, rest) => (Note::Blank, rest),
            (JSON_NOTE, rest) => (Note::Json, rest),
            (first, rest) => match first.strip_prefix(DECLARED_PREFIX).map(Declared::parse) {
                Some(Ok(declared)) => (Note::Declared(declared), rest),
                _ => (Note::None, comment),
            },
        }
    }

    /// The comment with this note in place of its own.
    pub(crate) fn replace_in(&self, comment: Option<&str>) -> Option<String> {
        let note = match self {
            Note::None => String::new(),
            Note::Blank => BLANK_NOTE.to_owned(),
            Note::Json => JSON_NOTE.to_owned(),
            Note::Declared(declared) => format!("{DECLARED_PREFIX}{}", declared.text),
        };
        let parts = [note, Note::split(comment).1.to_owned()];
        parts.into_iter().filter(|part| !part.is_empty()).reduce(|note, rest| format!("{note}. {rest}"))
    }

    pub(crate) fn is_json(&self) -> bool {
        *self == Note::Json || matches!(self, Note::Declared(declared) if declared.is_json())
    }
}

/// How a record identifies one of its fields.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Name {
    pub(crate) text: Box<str>,
    /// Earlier names of an Avro field.
    pub(crate) aliases: Vec<Box<str>>,
    pub(crate) tag: Option<Tag>,
}

/// Identifies a Protobuf field. The number alone would confuse the message types that share a topic.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Tag {
    pub(crate) message: Box<str>,
    pub(crate) number: u32,
}

impl Name {
    pub(crate) fn plain(text: &str) -> Arc<Name> {
        Arc::new(Name { text: text.into(), ..Name::default() })
    }

    /// The field that a column was created for.
    pub(crate) fn of_column(column: &NestedField) -> Name {
        Name::of_comment(column.doc.as_deref(), &column.name)
    }

    /// The field that a comment names, or else `default`.
    pub(crate) fn of_comment(comment: Option<&str>, default: &str) -> Name {
        let (_, comment) = Note::split(comment);
        let (tag, source) = comment.split_once(SOURCE_PREFIX).unwrap_or((comment, ""));
        let tag = tag.strip_prefix(TAG_PREFIX).and_then(|tag| {
            let (number, message) = tag.split_once(" of ")?;
            let message = message.split_whitespace().next()?.trim_end_matches('.');
            Some(Tag { message: message.into(), number: number.parse().ok()? })
        });
        let text = serde_json::from_str(source).unwrap_or_else(|_| default.into());
        Name { text, aliases: Vec::new(), tag }
    }

    /// The comment from which [`Name::of_column`] recovers this field.
    pub(crate) fn comment(&self, column_name: &str) -> Option<String> {
        let tag = self.tag.as_ref().map(|tag| format!("{TAG_PREFIX}{} of {}", tag.number, tag.message));
        let source = (*self.text != *column_name).then(|| format!("{SOURCE_PREFIX}{}", quoted(&self.text)));
        tag.into_iter().chain(source).reduce(|tag, source| format!("{tag}. {source}"))
    }
}

/// Finds the position of a field's column within one struct.
#[derive(Debug, Default)]
pub(crate) struct ColumnIndex {
    by_text: HashMap<Box<str>, (usize, Option<Tag>)>,
    by_tag: HashMap<Tag, usize>,
    by_lower_case: HashMap<String, Box<str>>,
    /// The fields of the columns that the table's owner has renamed, by their new names.
    by_new_name: HashMap<String, Box<str>>,
    /// By the position of their field's first column.
    pub(crate) siblings: BTreeMap<usize, Vec<usize>>,
}

impl ColumnIndex {
    pub(crate) fn new(columns: &[NestedFieldRef]) -> ColumnIndex {
        let mut index = ColumnIndex::default();
        columns.iter().enumerate().for_each(|(position, column)| index.insert(column, position));
        index
    }

    pub(crate) fn insert(&mut self, column: &NestedField, position: usize) {
        let name = Name::of_column(column);
        self.note_rename(&column.name, &name);
        self.insert_name(name, position);
    }

    /// Remembers a column's name, unless it is one that the field could have been given here.
    pub(crate) fn note_rename(&mut self, column_name: &str, field: &Name) {
        let base = valid_name(&field.text);
        let suffix =
            column_name.strip_prefix(&base).or_else(|| column_name.strip_prefix(&base.to_lowercase()));
        let is_counter = |part: &str| part.parse::<u16>().is_ok();
        let is_generated = |suffix: &str| {
            suffix.is_empty()
                || suffix.strip_prefix('_').is_some_and(|numbers| numbers.split('_').all(is_counter))
        };
        if !suffix.is_some_and(is_generated) {
            self.by_new_name.insert(column_name.to_owned(), field.text.clone());
            self.by_lower_case.entry(column_name.to_lowercase()).or_insert_with(|| field.text.clone());
        }
    }

    /// The first column of the field whose column has been given this name. Producers may follow such a rename.
    pub(crate) fn find_renamed(&self, name: &Name) -> Option<usize> {
        let text = self.by_new_name.get(&*name.text)?.clone();
        self.find(&Name { text, aliases: Vec::new(), tag: name.tag.clone() })
    }

    pub(crate) fn insert_name(&mut self, name: Name, position: usize) {
        if let Some(first) = self.find(&name) {
            return self.siblings.entry(first).or_default().push(position);
        }
        self.by_lower_case.entry(name.text.to_lowercase()).or_insert_with(|| name.text.clone());
        let Name { text, tag, .. } = name;
        if let Some(tag) = &tag {
            self.by_tag.insert(tag.clone(), position);
        }
        self.by_text.entry(text).or_insert((position, tag));
    }

    /// All columns of a field.
    pub(crate) fn columns(&self, name: &Name) -> impl Iterator<Item = usize> + use<'_> {
        let first = self.find(name);
        first
            .into_iter()
            .chain(first.and_then(|first| self.siblings.get(&first)).into_iter().flatten().copied())
    }

    /// The first column of a field.
    pub(crate) fn find(&self, name: &Name) -> Option<usize> {
        if let Some(position) = name.tag.as_ref().and_then(|tag| self.by_tag.get(tag)) {
            return Some(*position);
        }
        std::iter::once(&name.text).chain(&name.aliases).find_map(|text| {
            let (position, tag) = self.by_text.get(text)?;
            // Within one message type, another number means another field, whatever its name.
            let is_other = tag.as_ref().zip(name.tag.as_ref()).is_some_and(|(a, b)| a.message == b.message);
            (!is_other).then_some(*position)
        })
    }

    /// The first column whose field's name, or whose new name, equals this one if case is ignored.
    pub(crate) fn find_other_case(&self, name: &Name) -> Option<usize> {
        let text = self.by_lower_case.get(&name.text.to_lowercase())?.clone();
        self.find(&Name { text, aliases: Vec::new(), tag: name.tag.clone() })
    }
}

/// For each column that has siblings, their full names.
pub fn siblings(schema: &Schema) -> BTreeMap<String, Vec<String>> {
    let payload: Vec<_> =
        schema.as_struct().fields().iter().filter(|column| !is_source_column(column)).cloned().collect();
    let (mut found, mut structs) = (BTreeMap::new(), vec![&payload[..]]);
    while let Some(columns) = structs.pop() {
        let name = |at: usize| schema.name_by_field_id(columns[at].id).unwrap_or_default().to_owned();
        for (first, others) in ColumnIndex::new(columns).siblings {
            found.insert(name(first), others.into_iter().map(name).collect());
        }
        structs.extend(columns.iter().map(|column| children(&column.field_type)));
    }
    found
}

/// For each nested column whose key differs only in case from that of an earlier column, the full name of that one.
pub fn case_variants(schema: &Schema) -> BTreeMap<String, String> {
    let full_name = |column: &NestedField| schema.name_by_field_id(column.id).unwrap_or_default().to_owned();
    let mut found = BTreeMap::new();
    for parent in schema.field_id_to_fields().values() {
        let columns = children(&parent.field_type);
        let mut earlier = ColumnIndex::default();
        for (position, column) in columns.iter().enumerate() {
            let name = Name::of_column(column);
            if let (None, Some(first)) = (earlier.find(&name), earlier.find_other_case(&name)) {
                found.insert(full_name(column), full_name(&columns[first]));
            }
            earlier.insert_name(name, position);
        }
    }
    found
}

/// The names that are in use within one struct, ignoring case as SQL does.
#[derive(Debug, Default)]
pub(crate) struct TakenNames(HashSet<String>);

impl TakenNames {
    pub(crate) fn reserve_metadata_columns(&mut self) {
        let sources = SourceColumn::ALL.map(SourceColumn::name);
        RESERVED.iter().chain(&sources).for_each(|name| _ = self.insert(name));
    }

    /// Returns whether the name was free.
    pub(crate) fn insert(&mut self, name: &str) -> bool {
        self.0.insert(name.to_uppercase().to_lowercase())
    }

    /// Takes a free name that resembles `text`.
    pub(crate) fn take(&mut self, text: &str) -> String {
        let base = valid_name(text);
        let (mut name, mut suffix) = (base.clone(), 1);
        while !self.insert(&name) {
            suffix += 1;
            name = format!("{base}_{suffix}");
        }
        name
    }
}

/// A dot would be ambiguous, because Iceberg joins nested names with dots.
fn valid_name(text: &str) -> String {
    if text.is_empty() { "_".to_owned() } else { text.replace(|c: char| c == '.' || c.is_control(), "_") }
}
