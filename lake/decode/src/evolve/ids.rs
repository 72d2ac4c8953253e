//! Assigns the field ids of a new schema, and finds the changes that old files cannot be read with.

use iceberg::spec::{
    ListType, MapType, NestedField, NestedFieldRef, PrimitiveType, Schema, StructType, Type,
};

use super::Rewrite;
use super::leaf::is_promotion;

/// The id of a new field until [`Ids::assign`] replaces it.
pub(super) const NO_ID: i32 = -1;

/// Whether a column of the old schema needs a rewrite to take this type.
pub(super) fn needs_new_id(old: &Schema, id: i32, to: &PrimitiveType) -> bool {
    let from = old.field_by_id(id).and_then(|column| column.field_type.as_primitive_type());
    from.is_some_and(|from| !is_promotion(from, to))
}

pub(super) struct Ids<'a> {
    pub(super) old: &'a Schema,
    pub(super) last: i32,
    pub(super) rewrite: Option<Rewrite>,
}

impl Ids<'_> {
    /// `in_old_list` tells whether old files have these fields' struct within a list or a map.
    pub(super) fn assign(&mut self, fields: &[NestedFieldRef], in_old_list: bool) -> Vec<NestedFieldRef> {
        fields.iter().map(|field| self.field(field, in_old_list)).collect()
    }

    fn field(&mut self, field: &NestedField, in_old_list: bool) -> NestedFieldRef {
        let is_old = field.id != NO_ID;
        let mut id = if is_old { field.id } else { self.next_id() };
        if in_old_list && !is_old {
            self.rewrite.get_or_insert_default();
        }
        let field_type = match &*field.field_type {
            Type::Struct(fields) => Type::Struct(StructType::new(self.assign(fields.fields(), in_old_list))),
            Type::List(list) => Type::List(ListType::new(self.field(&list.element_field, is_old))),
            Type::Map(map) => Type::Map(MapType::new(
                self.field(&map.key_field, is_old),
                self.field(&map.value_field, is_old),
            )),
            Type::Primitive(primitive) if needs_new_id(self.old, field.id, primitive) => {
                id = self.next_id();
                self.rewrite.get_or_insert_default().old_ids.insert(id, field.id);
                Type::Primitive(primitive.clone())
            }
            other => other.clone(),
        };
        NestedField { id, field_type: Box::new(field_type), ..field.clone() }.into()
    }

    fn next_id(&mut self) -> i32 {
        self.last += 1;
        self.last
    }
}
