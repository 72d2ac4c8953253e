//! Which column a field belongs to, and what a new column is called.
//!
//! A column is normally named after its field. If it cannot be, or if the field is identified by a Protobuf number, the column's
//! comment records the field. The schema alone therefore determines the mapping, for every writer and after every restart.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use iceberg::spec::NestedField;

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
        let comment = column.doc.as_deref().unwrap_or_default();
        let (tag, source) = comment.split_once(SOURCE_PREFIX).unwrap_or((comment, ""));
        let tag = tag.strip_prefix(TAG_PREFIX).and_then(|tag| {
            let (number, message) = tag.trim_end_matches(['.', ' ']).split_once(" of ")?;
            Some(Tag { message: message.into(), number: number.parse().ok()? })
        });
        let text = serde_json::from_str(source).unwrap_or_else(|_| column.name.as_str().into());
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
}

impl ColumnIndex {
    pub(crate) fn insert(&mut self, column: &NestedField, position: usize) {
        let Name { text, tag, .. } = Name::of_column(column);
        if let Some(tag) = &tag {
            self.by_tag.insert(tag.clone(), position);
        }
        self.by_text.entry(text).or_insert((position, tag));
    }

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
}

/// The names that are in use within one struct, ignoring case as SQL does.
#[derive(Debug, Default)]
pub(crate) struct TakenNames(HashSet<String>);

impl TakenNames {
    pub(crate) fn reserve_metadata_columns(&mut self) {
        RESERVED.iter().for_each(|name| _ = self.insert(name));
    }

    /// Returns whether the name was free.
    pub(crate) fn insert(&mut self, name: &str) -> bool {
        self.0.insert(name.to_uppercase().to_lowercase())
    }

    /// Takes a free name that resembles `text`. A dot would be ambiguous, because Iceberg joins nested names with dots.
    pub(crate) fn take(&mut self, text: &str) -> String {
        let base = if text.is_empty() {
            "_".to_owned()
        } else {
            text.replace(|c: char| c == '.' || c.is_control(), "_")
        };
        let (mut name, mut suffix) = (base.clone(), 1);
        while !self.insert(&name) {
            suffix += 1;
            name = format!("{base}_{suffix}");
        }
        name
    }
}
