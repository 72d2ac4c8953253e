//! Builds columns of any type, and collects what they cannot hold.

use std::collections::HashSet;
use std::sync::Arc;

use arrow_array::builder::StringBuilder;
use arrow_array::{ArrayRef, ListArray, MapArray, StructArray};
use arrow_buffer::{NullBufferBuilder, OffsetBuffer};
use arrow_schema::{ArrowError, DataType};
use iceberg::spec::{NestedFieldRef, PrimitiveType, Type};

use super::leaf::Leaf;
use crate::cell::{declared_substitute, substitute};
use crate::fit::{Fit, choose};
use crate::names::{ColumnIndex, Name, Note};
use crate::shape::Shape;
use crate::time::Temporal;
use crate::value::{Members, Value};

/// The state of a batch while its columns are filled.
#[derive(Default)]
pub(super) struct Filling {
    /// The cells that the lists and maps of the current row may still fill.
    pub(super) cells_left: usize,
    pub(super) has_unfit: bool,
    pub(super) needs_columns: bool,
    /// A name has no column, but another spelling of it has one.
    pub(super) has_other_case: bool,
}

impl Filling {
    /// Notes that a value's cell is null. Returns whether that is exact.
    fn omit(&mut self, value: &Value) -> bool {
        matches!(value, Value::Null) || {
            self.has_unfit |= !value.is_empty();
            self.needs_columns |= !value.is_blank();
            false
        }
    }
}

/// The columns of a row or of a struct.
pub(super) struct StructColumns {
    index: ColumnIndex,
    pub(super) builders: Vec<Builder>,
    columns: Vec<(NestedFieldRef, Note)>,
    /// For each first column, whether its field has siblings, at any depth, or no final type. Other fields take a shorter path.
    needs_choice: Vec<bool>,
}

impl StructColumns {
    pub(super) fn new(columns: &[NestedFieldRef]) -> StructColumns {
        let index = ColumnIndex::new(columns);
        let columns: Vec<_> =
            columns.iter().map(|column| (column.clone(), Note::of_column(column))).collect();
        let builder = |(column, note): &(NestedFieldRef, Note)| match note {
            Note::Declared(declared) => Builder::new(&column.field_type, Some(&declared.shape)),
            Note::Json => Builder::new(&column.field_type, Some(&Shape::Json)),
            Note::None | Note::Blank => Builder::new(&column.field_type, None),
        };
        let builders: Vec<Builder> = columns.iter().map(builder).collect();
        let needs_choice = (0..columns.len())
            .map(|at| {
                index.siblings.contains_key(&at)
                    || columns[at].1 == Note::Blank
                    || builders[at].needs_choice()
            })
            .collect();
        StructColumns { index, builders, columns, needs_choice }
    }

    /// The column for a value of the field whose first column is `first`.
    fn choose(&self, first: usize, value: &Value, shape: Option<&Shape>, filling: &mut Filling) -> usize {
        filling.needs_columns |= matches!(self.columns[first].1, Note::Blank) && !value.is_blank();
        let Some(siblings) = self.index.siblings.get(&first) else { return first };
        let columns = std::iter::once(&first).chain(siblings).map(|&at| &self.columns[at]);
        let (chosen, fit) = choose(columns.map(|(column, note)| (&*column.field_type, note)), value, shape);
        filling.needs_columns |= fit == Fit::Text;
        chosen.checked_sub(1).map_or(first, |sibling| siblings[sibling])
    }

    /// Appends one cell to every column, and returns the members, or parts of members, that the columns do not hold exactly.
    /// If a name occurs more than once, its column takes the last value and all its values are returned.
    pub(super) fn append(
        &mut self,
        members: &[(Arc<Name>, Value)],
        shape: Option<&Shape>,
        filling: &mut Filling,
    ) -> Members {
        let mut slots =
            vec![Slot { value: &Value::Null, shape: None, count: 0, first: 0 }; self.builders.len()];
        let mut is_exact = true;
        for (name, value) in members {
            let Some(first) = self.index.find(name) else {
                is_exact &= filling.omit(value);
                filling.needs_columns |= !value.is_empty();
                filling.has_other_case |= *value != Value::Null && self.index.find_other_case(name).is_some();
                continue;
            };
            let shape = shape.filter(|_| self.needs_choice[first]).and_then(|shape| shape.field(&name.text));
            slots[first] = Slot { value, shape, count: slots[first].count + 1, first };
        }
        let mut remainders = Vec::new();
        for column in 0..slots.len() {
            if self.needs_choice[column] {
                // Siblings follow their first column, so they have not been filled yet.
                let Slot { value, shape, .. } = slots[column];
                let chosen = self.choose(column, value, shape, filling);
                slots[column].value = &Value::Null;
                slots[chosen] = Slot { value, ..slots[column] };
            }
            let Slot { value, shape, count, first } = slots[column];
            if let Some(remainder) = self.builders[column].append(value, shape, filling) {
                remainders.resize(slots.len(), None);
                remainders[first] = Some(remainder);
            }
            is_exact &= count <= 1;
            filling.has_unfit |= count > 1;
        }
        if is_exact && remainders.is_empty() {
            return Vec::new();
        }
        // A null needs no column, unless it overrides an earlier duplicate.
        let mut kept = HashSet::new();
        let inexact = members.iter().filter_map(|(name, value)| {
            let remainder = match self.index.find(name) {
                Some(column) if slots[column].count == 1 => remainders.get_mut(column)?.take()?,
                None if matches!(value, Value::Null) && !kept.contains(&name.text) => return None,
                _ => value.clone(),
            };
            kept.insert(&name.text);
            Some((name.clone(), remainder))
        });
        inexact.collect()
    }
}

/// What a column receives from one object.
#[derive(Clone, Copy)]
struct Slot<'a> {
    value: &'a Value,
    shape: Option<&'a Shape>,
    /// How often the object has the field.
    count: u32,
    /// The position of the field's first column.
    first: usize,
}

pub(super) enum Builder {
    Leaf(Leaf, PrimitiveType),
    /// Values are converted to the declared shape first.
    Declared(Leaf, Shape),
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
    fn new(item: &Type, declared: Option<&Shape>) -> Box<Repeated> {
        let items = Builder::new(item, declared.and_then(Shape::item));
        let nulls = NullBufferBuilder::new(0);
        Box::new(Repeated { cells_per_item: items.cells(), items, lengths: Vec::new(), nulls })
    }

    /// Begins a cell with `length` items. The cell is null, and the result false, if there is no length or too few cells are left.
    fn begin(&mut self, wanted: Option<usize>, filling: &mut Filling) -> bool {
        let length = wanted.filter(|length| length.saturating_mul(self.cells_per_item) <= filling.cells_left);
        filling.cells_left -= length.unwrap_or(0) * self.cells_per_item;
        filling.has_unfit |= length != wanted;
        self.lengths.push(length.unwrap_or(0));
        self.nulls.append(length.is_some());
        length.is_some()
    }

    /// Returns whether all items are held exactly.
    fn append<'a>(
        &mut self,
        items: impl Iterator<Item = &'a Value>,
        shape: Option<&Shape>,
        filling: &mut Filling,
    ) -> bool {
        items.filter_map(|item| self.items.append(item, shape.and_then(Shape::item), filling)).count() == 0
    }
}

impl Builder {
    fn new(column: &Type, declared: Option<&Shape>) -> Builder {
        match column {
            Type::Primitive(primitive) => match declared {
                Some(shape) => Builder::Declared(Leaf::new(primitive), shape.clone()),
                None => Builder::Leaf(Leaf::new(primitive), primitive.clone()),
            },
            Type::Struct(fields) => {
                Builder::Struct(StructColumns::new(fields.fields()), NullBufferBuilder::new(0))
            }
            Type::List(list) => Builder::List(Repeated::new(&list.element_field.field_type, declared)),
            Type::Map(map) if *map.key_field.field_type == Type::Primitive(PrimitiveType::String) => {
                Builder::Map(
                    Repeated::new(&map.value_field.field_type, declared),
                    StringBuilder::with_capacity(0, 0),
                )
            }
            Type::Map(_) | Type::Variant(_) => Builder::Leaf(Leaf::Unsupported(0), PrimitiveType::Binary),
        }
    }

    fn needs_choice(&self) -> bool {
        match self {
            Builder::Leaf(..) | Builder::Declared(..) => false,
            Builder::Struct(columns, _) => columns.needs_choice.contains(&true),
            Builder::List(repeated) | Builder::Map(repeated, _) => repeated.items.needs_choice(),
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
    fn append(&mut self, value: &Value, shape: Option<&Shape>, filling: &mut Filling) -> Option<Value> {
        let is_exact = match (self, value) {
            (Builder::Leaf(leaf, _) | Builder::Declared(leaf, _), Value::Null) => {
                leaf.append(value).is_some()
            }
            (Builder::Leaf(leaf, column), _) => leaf.append(value).unwrap_or_else(|| {
                let substitute = substitute(column, value);
                leaf.append(substitute.as_ref().unwrap_or(&Value::Null));
                // Text loses nothing of a number.
                substitute.map_or_else(|| filling.omit(value), |stored| matches!(stored, Value::Text(_)))
            }),
            (Builder::Declared(leaf, declared), _) => {
                let converted = declared.converted(value);
                leaf.append(converted.as_ref().unwrap_or(value)).unwrap_or_else(|| {
                    if let (Shape::Primitive(PrimitiveType::Timestamptz), Value::Text(text)) =
                        (&*declared, value)
                        && let Some(instant) = Temporal::parse_instant(text)
                        && let Some(is_exact) = leaf.append(&Value::Temporal(instant))
                    {
                        return is_exact;
                    }
                    let column = declared.column_type();
                    if column.and_then(|column| leaf.append(&declared_substitute(&column, value)?)).is_none()
                    {
                        leaf.append(&Value::Null);
                        filling.has_unfit = true;
                    }
                    false
                })
            }
            (Builder::Struct(columns, nulls), Value::Object(members)) => {
                nulls.append_non_null();
                let inexact = columns.append(members, shape, filling);
                return (!inexact.is_empty()).then_some(Value::Object(inexact));
            }
            (Builder::Struct(columns, nulls), _) => {
                nulls.append_null();
                columns.append(&[], None, filling);
                filling.omit(value)
            }
            (Builder::List(list), Value::List(elements)) => {
                list.begin(Some(elements.len()), filling) && list.append(elements.iter(), shape, filling)
            }
            (Builder::Map(map, keys), Value::Object(members)) => {
                let mut seen = HashSet::new();
                let mut entries: Vec<_> =
                    members.iter().rev().filter(|(key, _)| seen.insert(&key.text)).collect();
                entries.reverse();
                filling.has_unfit |= entries.len() < members.len();
                map.begin(Some(entries.len()), filling) && {
                    entries.iter().for_each(|(key, _)| keys.append_value(&key.text));
                    map.append(entries.iter().map(|(_, value)| value), shape, filling)
                        && entries.len() == members.len()
                }
            }
            (Builder::List(repeated) | Builder::Map(repeated, _), _) => {
                repeated.begin(None, filling);
                filling.omit(value)
            }
        };
        (!is_exact).then(|| value.clone())
    }

    pub(super) fn finish(self, data_type: &DataType) -> Result<ArrayRef, ArrowError> {
        Ok(match (self, data_type) {
            (Builder::Leaf(leaf, _) | Builder::Declared(leaf, _), _) => leaf.finish(data_type),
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
