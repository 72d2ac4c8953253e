//! Gives the fields of records the spelling of their columns, because SQL engines ignore the case of names.
//!
//! A name that has a column keeps it. Any other takes the first name that differs from it only in case, unless its object also has
//! that one. Nested keys are often data, so they do that only for a declared field. The row records its own spellings.
//! Likewise, a name without a column takes that of the field whose column has been renamed to it.
//! This happens before rows are built, so `_rest` agrees with the columns, and all other code compares names exactly.

use std::collections::HashMap;
use std::fmt::Write;
use std::sync::Arc;

use iceberg::spec::{NestedField, Schema, Type};

use crate::debezium::is_placeholder;
use crate::names::{ColumnIndex, Name, Note};
use crate::parsed::Row;
use crate::shape::Shape;
use crate::source::is_source_column;
use crate::value::Value;

/// The member of `_rest` that has the original spellings of a row's fields.
pub(crate) const ORIGINAL_NAMES: &str = "_src_names";

/// A field of a record that is stored under a name in another case, or under the former name of a renamed column.
#[derive(Debug, Clone)]
pub(crate) struct Merge {
    /// The stored names and the list indexes that lead to it, joined by dots.
    pub(crate) path: String,
    pub(crate) original: Box<str>,
}

/// Which names without a column become known.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Learn {
    Nothing,
    /// Those that are going to get a column.
    WithValues,
    All,
}

/// The known names within a row or a field.
#[derive(Default)]
pub(crate) struct Spellings {
    pub(crate) text: Box<str>,
    pub(crate) index: ColumnIndex,
    pub(crate) fields: Vec<Spellings>,
    /// The elements of lists, or the values of maps.
    pub(crate) items: Option<Box<Spellings>>,
    /// Whether a record has this field.
    pub(crate) is_seen: bool,
    is_map: bool,
    is_declared: bool,
    is_row: bool,
}

/// One pass over records.
struct Pass {
    learn: Learn,
    /// A second spelling has become a field of its own, which earlier records may also belong to.
    has_split: bool,
    /// The path of the current object, with a final dot.
    path: String,
    /// Those of the current row.
    merges: Vec<Merge>,
}

impl Pass {
    fn within(&mut self, step: impl std::fmt::Display, visit: impl FnOnce(&mut Pass)) {
        let length = self.path.len();
        write!(self.path, "{step}.").expect("invariant: a string accepts any text");
        visit(self);
        self.path.truncate(length);
    }
}

impl Spellings {
    pub(crate) fn of(schema: &Schema) -> Spellings {
        let mut row = Spellings { is_row: true, ..Spellings::default() };
        let payload = schema.as_struct().fields().iter().filter(|column| !is_source_column(column));
        payload.for_each(|column| row.add_column(column));
        row
    }

    fn add_column(&mut self, column: &NestedField) {
        let name = Name::of_column(column);
        self.index.note_rename(&column.name, &name);
        let position = self.index.find(&name).unwrap_or_else(|| self.add(&name));
        self.fields[position].is_declared |= matches!(Note::of_column(column), Note::Declared(_));
        self.fields[position].add_type(&column.field_type);
    }

    fn add_type(&mut self, column: &Type) {
        match column {
            Type::Struct(columns) => columns.fields().iter().for_each(|column| self.add_column(column)),
            Type::List(list) => self.items().add_type(&list.element_field.field_type),
            Type::Map(map) => {
                self.is_map = true;
                self.items().add_type(&map.value_field.field_type);
            }
            Type::Primitive(_) | Type::Variant(_) => {}
        }
    }

    fn add(&mut self, name: &Name) -> usize {
        self.index.insert_name(name.clone(), self.fields.len());
        self.fields.push(Spellings { text: name.text.clone(), ..Spellings::default() });
        self.fields.len() - 1
    }

    fn items(&mut self) -> &mut Spellings {
        self.items.get_or_insert_default()
    }

    /// Copies of rows and of their writers' schemas, with the known spellings.
    pub(crate) fn respell(&mut self, shapes: &[Shape], rows: &[Row], learn: Learn) -> (Vec<Shape>, Vec<Row>) {
        loop {
            let (mut shapes, mut rows) = (shapes.to_vec(), rows.to_vec());
            let mut pass = Pass { learn, has_split: false, path: String::new(), merges: Vec::new() };
            shapes.iter_mut().for_each(|shape| self.shape(shape, &mut pass));
            pass.merges.clear();
            for row in &mut rows {
                self.members(&mut row.members, &mut pass, Value::is_empty, Spellings::value);
                row.merges = std::mem::take(&mut pass.merges);
                if !row.unchanged.is_empty() {
                    let unchanged = row.members.iter().filter(|(_, value)| is_placeholder(value));
                    row.unchanged = unchanged.map(|(name, _)| name.clone()).collect();
                }
            }
            if !pass.has_split {
                return (shapes, rows);
            }
        }
    }

    fn shape(&mut self, shape: &mut Shape, pass: &mut Pass) {
        match shape {
            Shape::Struct(fields) => {
                let mut list = fields.list.clone();
                self.members(&mut list, pass, |_| false, Spellings::shape);
                *shape = Shape::of_fields(list);
            }
            Shape::List(item) | Shape::Map(item) => self.items().shape(Arc::make_mut(item), pass),
            _ => {}
        }
    }

    fn value(&mut self, value: &mut Value, pass: &mut Pass) {
        match value {
            Value::Object(entries) if self.is_map => {
                for (key, item) in entries {
                    pass.within(&key.text, |pass| self.items().value(item, pass));
                }
            }
            Value::Object(members) => self.members(members, pass, Value::is_empty, Spellings::value),
            Value::List(elements) => {
                for (index, item) in elements.iter_mut().enumerate() {
                    pass.within(index, |pass| self.items().value(item, pass));
                }
            }
            _ => {}
        }
    }

    fn has_declaration(&self) -> bool {
        self.is_declared || self.fields.iter().chain(self.items.as_deref()).any(Spellings::has_declaration)
    }

    /// The known field that takes the values of an unknown name.
    fn find_other(&self, name: &Name) -> Option<usize> {
        let ignores_case = |&at: &usize| self.is_row || self.fields[at].has_declaration();
        self.index.find_renamed(name).or_else(|| self.index.find_other_case(name).filter(ignores_case))
    }

    fn members<T>(
        &mut self,
        members: &mut [(Arc<Name>, T)],
        pass: &mut Pass,
        is_empty: fn(&T) -> bool,
        descend: fn(&mut Spellings, &mut T, &mut Pass),
    ) {
        // The spelling that each known field has in this object.
        let exact = members.iter().filter_map(|(name, _)| Some((self.index.find(name)?, name.clone())));
        let mut taken: HashMap<usize, Arc<Name>> = exact.collect();
        for (name, member) in members {
            let is_new = pass.learn == Learn::All || (pass.learn == Learn::WithValues && !is_empty(member));
            let position = match self.index.find(name).ok_or_else(|| self.find_other(name)) {
                Ok(position) => position,
                Err(Some(other)) if taken.entry(other).or_insert_with(|| name.clone()).text == name.text => {
                    let path = format!("{}{}", pass.path, self.fields[other].text);
                    pass.merges.push(Merge { path, original: name.text.clone() });
                    *name = Arc::new(Name { text: self.fields[other].text.clone(), ..(**name).clone() });
                    other
                }
                Err(other) if is_new => {
                    pass.has_split |= other.is_some();
                    taken.insert(self.fields.len(), name.clone());
                    self.add(name)
                }
                Err(_) => continue,
            };
            let field = &mut self.fields[position];
            field.is_seen = true;
            if !field.is_declared {
                pass.within(&name.text, |pass| descend(field, member, pass));
            }
        }
    }
}
