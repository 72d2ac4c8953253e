//! Builds columns of any type, and collects what they cannot hold.

use std::collections::HashSet;
use std::sync::Arc;

use arrow_array::builder::StringBuilder;
use arrow_array::{ArrayRef, ListArray, MapArray, StructArray};
use arrow_buffer::{NullBufferBuilder, OffsetBuffer};
use arrow_schema::{ArrowError, DataType};
use iceberg::spec::{NestedFieldRef, PrimitiveType, Type};

use super::leaf::Leaf;
use crate::names::{ColumnIndex, Name};
use crate::value::{Members, Value};

/// The columns of a row or of a struct.
pub(super) struct StructColumns {
    pub(super) index: ColumnIndex,
    pub(super) builders: Vec<Builder>,
}

impl StructColumns {
    pub(super) fn new(columns: &[NestedFieldRef]) -> StructColumns {
        let mut index = ColumnIndex::default();
        columns.iter().enumerate().for_each(|(position, column)| index.insert(column, position));
        StructColumns {
            index,
            builders: columns.iter().map(|column| Builder::new(&column.field_type)).collect(),
        }
    }

    /// Appends one cell to every column, and returns the members, or parts of members, that the columns do not hold exactly.
    /// If a name occurs more than once, its column takes the last value and all its values are returned.
    pub(super) fn append(&mut self, members: &[(Arc<Name>, Value)], cells_left: &mut usize) -> Members {
        let mut slots = vec![(&Value::Null, 0_u32); self.builders.len()];
        let mut is_exact = true;
        for (name, value) in members {
            match self.index.find(name) {
                Some(column) => slots[column] = (value, slots[column].1 + 1),
                None => is_exact &= matches!(value, Value::Null),
            }
        }
        let mut remainders = Vec::new();
        for (column, (builder, (value, count))) in self.builders.iter_mut().zip(&slots).enumerate() {
            if let Some(remainder) = builder.append(value, cells_left) {
                remainders.resize(slots.len(), None);
                remainders[column] = Some(remainder);
            }
            is_exact &= *count <= 1;
        }
        if is_exact && remainders.is_empty() {
            return Vec::new();
        }
        // A null needs no column, unless it overrides an earlier duplicate.
        let mut kept = HashSet::new();
        let inexact = members.iter().filter_map(|(name, value)| {
            let remainder = match self.index.find(name) {
                Some(column) if slots[column].1 == 1 => remainders.get_mut(column)?.take()?,
                None if matches!(value, Value::Null) && !kept.contains(&name.text) => return None,
                _ => value.clone(),
            };
            kept.insert(&name.text);
            Some((name.clone(), remainder))
        });
        inexact.collect()
    }
}

pub(super) enum Builder {
    Leaf(Leaf),
    Struct(StructColumns, NullBufferBuilder),
    List(Box<Repeated>),
    Map(Box<Repeated>, StringBuilder),
}

/// The elements of lists, or the values of maps.
pub(super) struct Repeated {
    items: Builder,
    cells_per_item: usize,
    lengths: Vec<usize>,
    nulls: NullBufferBuilder,
}

impl Repeated {
    fn new(item: &Type) -> Box<Repeated> {
        let items = Builder::new(item);
        let nulls = NullBufferBuilder::new(0);
        Box::new(Repeated { cells_per_item: items.cells(), items, lengths: Vec::new(), nulls })
    }

    /// Begins a cell with `length` items. The cell is null, and the result false, if there is no length or too few cells are left.
    fn begin(&mut self, length: Option<usize>, cells_left: &mut usize) -> bool {
        let length = length.filter(|length| length.saturating_mul(self.cells_per_item) <= *cells_left);
        *cells_left -= length.unwrap_or(0) * self.cells_per_item;
        self.lengths.push(length.unwrap_or(0));
        self.nulls.append(length.is_some());
        length.is_some()
    }

    /// Returns whether all items are held exactly.
    fn append<'a>(&mut self, items: impl Iterator<Item = &'a Value>, cells_left: &mut usize) -> bool {
        items.filter_map(|item| self.items.append(item, cells_left)).count() == 0
    }
}

impl Builder {
    fn new(column: &Type) -> Builder {
        match column {
            Type::Primitive(primitive) => Builder::Leaf(Leaf::new(primitive)),
            Type::Struct(fields) => {
                Builder::Struct(StructColumns::new(fields.fields()), NullBufferBuilder::new(0))
            }
            Type::List(list) => Builder::List(Repeated::new(&list.element_field.field_type)),
            Type::Map(map) if *map.key_field.field_type == Type::Primitive(PrimitiveType::String) => {
                Builder::Map(Repeated::new(&map.value_field.field_type), StringBuilder::with_capacity(0, 0))
            }
            Type::Map(_) | Type::Variant(_) => Builder::Leaf(Leaf::Unsupported(0)),
        }
    }

    /// The cells that even a null fills.
    fn cells(&self) -> usize {
        match self {
            Builder::Struct(columns, _) => columns.builders.iter().map(Builder::cells).sum(),
            _ => 1,
        }
    }

    /// Appends one cell, and returns what it does not hold exactly: some members of a struct, or else the whole value.
    fn append(&mut self, value: &Value, cells_left: &mut usize) -> Option<Value> {
        let is_exact = match (self, value) {
            (Builder::Leaf(leaf), _) => leaf.append(value),
            (Builder::Struct(columns, nulls), Value::Object(members)) => {
                nulls.append_non_null();
                let inexact = columns.append(members, cells_left);
                return (!inexact.is_empty()).then_some(Value::Object(inexact));
            }
            (Builder::Struct(columns, nulls), _) => {
                nulls.append_null();
                columns.append(&[], cells_left);
                matches!(value, Value::Null)
            }
            (Builder::List(list), Value::List(elements)) => {
                list.begin(Some(elements.len()), cells_left) && list.append(elements.iter(), cells_left)
            }
            (Builder::Map(map, keys), Value::Object(members)) => {
                let mut seen = HashSet::new();
                let mut entries: Vec<_> =
                    members.iter().rev().filter(|(key, _)| seen.insert(&key.text)).collect();
                entries.reverse();
                map.begin(Some(entries.len()), cells_left) && {
                    entries.iter().for_each(|(key, _)| keys.append_value(&key.text));
                    map.append(entries.iter().map(|(_, value)| value), cells_left)
                        && entries.len() == members.len()
                }
            }
            (Builder::List(repeated) | Builder::Map(repeated, _), _) => {
                repeated.begin(None, cells_left);
                matches!(value, Value::Null)
            }
        };
        (!is_exact).then(|| value.clone())
    }

    pub(super) fn finish(self, data_type: &DataType) -> Result<ArrayRef, ArrowError> {
        Ok(match (self, data_type) {
            (Builder::Leaf(leaf), _) => leaf.finish(data_type),
            (Builder::Struct(columns, mut nulls), DataType::Struct(fields)) => {
                let arrays = columns.builders.into_iter().zip(fields);
                let arrays = arrays.map(|(builder, field)| builder.finish(field.data_type()));
                let (arrays, length) = (arrays.collect::<Result<_, _>>()?, nulls.len());
                Arc::new(StructArray::try_new_with_length(fields.clone(), arrays, nulls.finish(), length)?)
            }
            (Builder::List(mut list), DataType::List(element)) => {
                let (offsets, nulls) = (OffsetBuffer::from_lengths(list.lengths), list.nulls.finish());
                Arc::new(ListArray::try_new(
                    element.clone(),
                    offsets,
                    list.items.finish(element.data_type())?,
                    nulls,
                )?)
            }
            (Builder::Map(mut map, mut keys), DataType::Map(entry, is_sorted))
                if let DataType::Struct(fields) = entry.data_type() =>
            {
                let (offsets, nulls) = (OffsetBuffer::from_lengths(map.lengths), map.nulls.finish());
                let arrays = vec![Arc::new(keys.finish()), map.items.finish(fields[1].data_type())?];
                let entries = StructArray::try_new(fields.clone(), arrays, None)?;
                Arc::new(MapArray::try_new(entry.clone(), offsets, entries, nulls, *is_sorted)?)
            }
            _ => return Err(ArrowError::SchemaError(format!("unexpected Arrow type {data_type}"))),
        })
    }
}
