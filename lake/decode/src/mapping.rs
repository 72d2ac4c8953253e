//! Ties each column to its field by its field id, so that the table's owner can change names and comments.
//!
//! The rest of this crate reads a column's field and its declaration from its comment. It works on a *mapped* schema: the table's
//! schema, with the comments that say so. [`Mapping::apply`] creates it, and [`with_comments_of`] restores the owner's comments.

use std::collections::BTreeMap;

use iceberg::spec::{NestedField, NestedFieldRef, Schema, StructType, Type};
use serde::{Deserialize, Serialize};

use crate::evolve::{children, with_item};
use crate::names::{Name, Note};
use crate::source::is_source_column;

/// What each payload column holds, by its field id. Tables store it.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Mapping(BTreeMap<i32, Meaning>);

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(from = "StoredMeaning", into = "StoredMeaning")]
struct Meaning {
    name: Name,
    note: Note,
}

#[derive(Serialize, Deserialize)]
struct StoredMeaning {
    field: String,
    /// The comment that a column with the field's own name would have.
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<String>,
}

impl From<StoredMeaning> for Meaning {
    fn from(StoredMeaning { field, note }: StoredMeaning) -> Meaning {
        Meaning { name: Name::of_comment(note.as_deref(), &field), note: Note::split(note.as_deref()).0 }
    }
}

impl From<Meaning> for StoredMeaning {
    fn from(meaning: Meaning) -> StoredMeaning {
        StoredMeaning { note: meaning.comment(&meaning.name.text), field: meaning.name.text.into() }
    }
}

impl Meaning {
    /// What a column's name and comment say.
    fn of(column: &NestedField) -> Meaning {
        Meaning { name: Name::of_column(column), note: Note::of_column(column) }
    }

    fn comment(&self, column_name: &str) -> Option<String> {
        self.note.replace_in(self.name.comment(column_name).as_deref())
    }

    /// Accepts what a later comment states, because older releases change only the comment. The rest remains.
    fn update(&mut self, column: &NestedField, is_recorded: bool) {
        self.name.text = Name::of_comment(column.doc.as_deref(), &self.name.text).text;
        // An older release may have stored real strings since then.
        let may_be_filled = self.note == Note::Blank && !(is_recorded && has_own_comment(column));
        let stated = Note::of_column(column);
        if stated != Note::None || may_be_filled {
            self.note = stated;
        }
    }
}

impl Mapping {
    /// The mapping of a mapped schema.
    pub fn of(schema: &Schema) -> Mapping {
        Mapping(
            structs(schema).into_iter().flatten().map(|column| (column.id, Meaning::of(column))).collect(),
        )
    }

    /// Whether there are no payload columns.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The mapped form of a table's schema. A column that this mapping lacks, because an older release or another program has
    /// added it, has the meaning with which it first appears in `earlier`, the table's other schemas from oldest to newest.
    ///
    /// # Errors
    /// The schema is invalid.
    pub fn apply(&self, earlier: &[&Schema], current: &Schema) -> iceberg::Result<Schema> {
        let mut known = self.0.clone();
        if structs(current).iter().flatten().any(|column| !known.contains_key(&column.id)) {
            for mut columns in earlier.iter().flat_map(|schema| structs(schema)) {
                columns.retain(|column| current.field_by_id(column.id).is_some());
                self.replay(&mut known, &columns, false);
            }
        }
        for columns in structs(current) {
            self.replay(&mut known, &columns, true);
        }
        edited(current, &|column| column.doc = known[&column.id].comment(&column.name))
    }

    /// Learns from the columns that one struct has in one schema.
    fn replay(&self, known: &mut BTreeMap<i32, Meaning>, columns: &[&NestedField], is_current: bool) {
        // The columns whose name and comment no longer tell their meaning.
        let mut changed = Vec::new();
        let mut added = Vec::new();
        let mut declared = Vec::new();
        for &column in columns {
            let stated = Meaning::of(column);
            let meaning = known.entry(column.id).or_insert_with(|| {
                added.push(stated.name.clone());
                stated.clone()
            });
            // The mapping is newer than the earlier schemas.
            let is_recorded = self.0.contains_key(&column.id);
            if is_current || !is_recorded {
                meaning.update(column, is_recorded);
                declared.extend(matches!(stated.note, Note::Declared(_)).then(|| meaning.name.clone()));
            }
            if meaning.name.text != stated.name.text || meaning.note != stated.note {
                changed.push((column.id, stated));
            }
        }
        for (id, stated) in changed {
            let meaning = known.get_mut(&id).expect("invariant: every column has been entered");
            if meaning.name.text != stated.name.text
                && added.contains(&meaning.name)
                && stated.name.tag.is_none()
            {
                // The owner or an older release has given the field a new column, which queries may already rely on.
                *meaning = stated;
            } else if stated.note == Note::None
                && meaning.note != Note::Json
                && declared.contains(&meaning.name)
            {
                // An older release has moved the declaration to a sibling.
                meaning.note = Note::None;
            }
        }
    }
}

/// The schema to store for a mapped one. The comments that the owner has written in `stored`, the table's schema, remain.
///
/// # Errors
/// The schema is invalid.
pub fn with_comments_of(mapped: &Schema, stored: &Schema) -> iceberg::Result<Schema> {
    edited(mapped, &|column| {
        // A conversion gives a column a new id.
        let by_name = || stored.field_by_name_case_insensitive(mapped.name_by_field_id(column.id)?);
        if let Some(old) = stored.field_by_id(column.id).or_else(by_name).filter(|old| has_own_comment(old)) {
            column.doc = match Note::of_column(old) {
                Note::None => old.doc.clone(),
                _ => Note::of_column(column).replace_in(old.doc.as_deref()),
            };
        }
    })
}

/// A mapped schema with the names of all payload columns in lower case.
///
/// # Errors
/// Another program has added names that differ only in case.
pub fn lowercased(mapped: &Schema) -> iceberg::Result<Schema> {
    edited(mapped, &|column| {
        let meaning = Meaning::of(column);
        column.name = column.name.to_lowercase();
        column.doc = meaning.comment(&column.name);
    })
}

/// Whether the comment has text that this crate would not have written.
fn has_own_comment(column: &NestedField) -> bool {
    column.doc.is_some() && column.doc != Meaning::of(column).comment(&column.name)
}

/// The payload columns of the row, and those of each struct within them.
fn structs(schema: &Schema) -> Vec<Vec<&NestedField>> {
    let row = schema.as_struct().fields().iter().filter(|column| !is_source_column(column));
    let mut pending: Vec<&NestedField> = row.map(|column| &**column).collect();
    let mut found = vec![pending.clone()];
    while let Some(parent) = pending.pop() {
        let columns = children(&parent.field_type).iter().map(|column| &**column);
        pending.extend(columns.clone());
        if parent.field_type.is_struct() {
            found.push(columns.collect());
        }
    }
    found
}

/// A schema after a change of each column of its [`structs`].
pub(crate) fn edited(schema: &Schema, edit: &dyn Fn(&mut NestedField)) -> iceberg::Result<Schema> {
    let columns = schema.as_struct().fields().iter();
    let columns = columns
        .map(|column| if is_source_column(column) { column.clone() } else { edited_column(column, edit) });
    Schema::builder().with_schema_id(schema.schema_id()).with_fields(columns).build()
}

fn edited_column(column: &NestedField, edit: &dyn Fn(&mut NestedField)) -> NestedFieldRef {
    let mut column = column.clone();
    *column.field_type = edited_type(&column.field_type, edit);
    edit(&mut column);
    column.into()
}

fn edited_type(column: &Type, edit: &dyn Fn(&mut NestedField)) -> Type {
    if let Type::Struct(columns) = column {
        return Type::Struct(StructType::new(
            columns.fields().iter().map(|column| edited_column(column, edit)).collect(),
        ));
    }
    with_item(column, |item| Some(edited_type(&item.field_type, edit))).unwrap_or_else(|| column.clone())
}
