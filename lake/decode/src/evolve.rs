//! Computes the schema that decoded rows need. A number is widened; any other new type of a field gets a sibling column.

mod declared;
mod group;
mod ids;
mod inferred;
mod leaf;
mod registered;

use std::collections::{BTreeMap, BTreeSet};

use iceberg::spec::{ListType, MapType, NestedField, NestedFieldRef, PrimitiveType, Schema, Type};

use crate::limits::COLUMNS_MAX;
use crate::parsed::Parsed;
use crate::shape::Shape;
use crate::source::is_source_column;
use group::{Group, Place};
use ids::{Ids, NO_ID};
pub(crate) use leaf::widened;

/// What an evolution takes its types from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Evidence {
    /// The user's declarations. They replace those that the table has for the same columns.
    Declarations,
    /// The writers' schemas.
    Schemas,
    /// The values. This is slow, and necessary only if [`Rows::needs_columns`](crate::Rows::needs_columns) is set.
    Values,
}

/// What an evolution must know about a table, apart from its schema.
#[derive(Debug, Clone, Default)]
pub struct Constraints {
    /// The highest field id that the table has used.
    pub last_column_id: i32,
    /// Whether a change may need a [`Rewrite`].
    pub may_rewrite: bool,
    /// The ids of the columns that a rewrite must not change.
    pub fixed: BTreeSet<i32>,
    /// Whether some values are only in `_rest`. A declaration then tries to recover them.
    pub has_unfit: bool,
}

/// A change of a table's schema.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Evolution {
    /// The new schema. It still has the id of the old one.
    pub schema: Schema,
    /// The highest field id that the table has used, including those of the new schema.
    pub last_column_id: i32,
    /// Set if the table's files must be rewritten in the commit that changes the schema.
    pub rewrite: Option<Rewrite>,
}

/// Old files cannot be read with the new schema. Either a type has changed in a way that Iceberg does not allow, or a struct
/// within a list or a map has gained a field, which DuckDB cannot read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rewrite {
    /// For each primitive field that has a new id and a wider type, its old id. Its values must be cast exactly.
    pub old_ids: BTreeMap<i32, i32>,
    /// The top-level fields whose values [`refit`](crate::refit) must convert.
    pub refitted: BTreeSet<String>,
}

/// What an evolution may still do, and what it has done.
struct Progress<'a> {
    old: &'a Schema,
    constraints: &'a Constraints,
    columns_left: usize,
    /// The column that is being created has exceeded `columns_left`.
    is_exhausted: bool,
    /// The top-level field that is being visited, if its stored values may be converted.
    refittable: Option<String>,
    refitted: BTreeSet<String>,
}

impl Progress<'_> {
    fn new_leaf(&mut self, primitive: PrimitiveType) -> Type {
        self.is_exhausted |= self.columns_left == 0;
        self.columns_left = self.columns_left.saturating_sub(1);
        Type::Primitive(primitive)
    }

    /// The type that serves both a column and `other`, if the column may take it.
    fn widen(&self, column: &NestedField, other: &PrimitiveType) -> Option<Type> {
        let wider = widened(column.field_type.as_primitive_type()?, other)?;
        let may_rewrite = self.constraints.may_rewrite && !self.constraints.fixed.contains(&column.id);
        (may_rewrite || !ids::needs_new_id(self.old, column.id, &wider)).then_some(Type::Primitive(wider))
    }

    /// Has the stored values of the current top-level field converted. Returns whether that is possible.
    fn refit(&mut self) -> bool {
        self.refitted.extend(self.refittable.clone());
        self.refittable.is_some()
    }
}

pub(crate) fn evolve(
    parsed: &Parsed,
    evidence: Evidence,
    schema: &Schema,
    constraints: &Constraints,
) -> Option<Evolution> {
    let (source, payload): (Vec<_>, Vec<_>) =
        schema.as_struct().fields().iter().cloned().partition(|column| is_source_column(column));
    let mut progress = Progress {
        old: schema,
        constraints,
        columns_left: COLUMNS_MAX.saturating_sub(leaves(&payload)),
        is_exhausted: false,
        refittable: None,
        refitted: BTreeSet::new(),
    };
    let mut row = Group::of_row(&payload, &source);
    match evidence {
        Evidence::Declarations => {
            parsed.declared.iter().for_each(|column| row.declare(&column.path, column, &mut progress));
        }
        Evidence::Schemas => {
            for shape in &parsed.shapes {
                if let Shape::Struct(fields) = shape {
                    row.follow(fields, &mut progress);
                }
            }
        }
        Evidence::Values => {
            // Debezium's placeholder says nothing about the type of its field.
            let members = parsed.rows.iter().flat_map(|row| {
                let members = row.members.iter().filter(|(name, _)| !row.unchanged.contains(name));
                members.map(|member| (member, parsed.shape_of(row)))
            });
            row.observe(members, &mut progress);
        }
    }
    let columns = row.finish();
    if columns == payload {
        return None;
    }
    let refitted = Some(progress.refitted).filter(|refitted| !refitted.is_empty());
    let mut ids = Ids {
        old: schema,
        last: constraints.last_column_id.max(schema.highest_field_id()),
        rewrite: refitted.map(|refitted| Rewrite { refitted, ..Rewrite::default() }),
    };
    let columns = ids.assign(&columns, false);
    // The payload comes first, where `SELECT *` shows it.
    let builder =
        Schema::builder().with_schema_id(schema.schema_id()).with_fields(columns).with_fields(source);
    // This fails only if another program has added a name with a dot that collides with a new one. `_rest` takes the values.
    let schema = builder.build().ok()?;
    Some(Evolution { schema, last_column_id: ids.last, rewrite: ids.rewrite })
}

/// The fields of a struct, the element of a list, or the value of a map.
pub(crate) fn children(column: &Type) -> &[NestedFieldRef] {
    match column {
        Type::Struct(fields) => fields.fields(),
        Type::List(list) => std::slice::from_ref(&list.element_field),
        Type::Map(map) => std::slice::from_ref(&map.value_field),
        Type::Primitive(_) | Type::Variant(_) => &[],
    }
}

fn leaves(columns: &[NestedFieldRef]) -> usize {
    columns.iter().map(|column| leaves(children(&column.field_type)).max(1)).sum()
}

fn has_struct(column: &Type) -> bool {
    column.is_struct() || children(column).iter().any(|item| has_struct(&item.field_type))
}

fn list_of(element: Type) -> Type {
    Type::List(ListType::new(NestedField::optional(NO_ID, "element", element).into()))
}

fn map_of(value: Type) -> Type {
    let key = NestedField::map_key_element(NO_ID, PrimitiveType::String.into());
    Type::Map(MapType::new(key.into(), NestedField::optional(NO_ID, "value", value).into()))
}

/// A list or a map with another type for its items.
pub(crate) fn with_item(column: &Type, change: impl FnOnce(&NestedField) -> Option<Type>) -> Option<Type> {
    let changed = |item: &NestedField| {
        Some(NestedFieldRef::new(NestedField { field_type: Box::new(change(item)?), ..item.clone() }))
    };
    match column {
        Type::List(list) => Some(Type::List(ListType::new(changed(&list.element_field)?))),
        Type::Map(map) => Some(Type::Map(MapType::new(map.key_field.clone(), changed(&map.value_field)?))),
        _ => None,
    }
}
