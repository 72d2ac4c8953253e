//! Gives each field of a writer's schema a column of its type.

use iceberg::spec::{NestedField, Type};

use super::{Group, Place, Progress, list_of, map_of, with_item};
use crate::fit::covers;
use crate::names::{Name, Note};
use crate::shape::{Fields, Shape};

impl Group {
    pub(super) fn follow(&mut self, fields: &Fields, progress: &mut Progress) {
        fields.list.iter().for_each(|(name, shape)| self.follow_field(name, shape, progress));
    }

    fn follow_field(&mut self, name: &Name, shape: &Shape, progress: &mut Progress) {
        let mut columns = self.visit(name, progress);
        if columns.iter().any(|&at| self.nodes[at].is_declared()) {
            return;
        }
        // No column is widened if another one already has the type.
        columns.sort_by_key(|&at| !covers(&self.nodes[at].field.field_type, shape));
        for &position in &columns {
            let node = &mut self.nodes[position];
            if node.note == Note::Blank {
                node.set_note(Note::None);
            }
            if let Some(grown) = grown(&node.field, shape, self.place.field(), progress) {
                *node.field.field_type = grown;
                return;
            }
        }
        if columns.iter().all(|&at| self.nodes[at].note != Note::Json) {
            self.add(name, progress, |place, progress| Some((created(shape, place, progress)?, Note::None)));
        }
    }
}

/// The type with which a column covers the shape, if it can.
fn grown(column: &NestedField, shape: &Shape, place: Place, progress: &mut Progress) -> Option<Type> {
    match (&*column.field_type, shape) {
        (Type::Struct(columns), Shape::Struct(fields)) => {
            Group::change(columns.fields(), place, |group| group.follow(fields, progress))
        }
        (Type::List(_), Shape::List(shape)) | (Type::Map(_), Shape::Map(shape)) => {
            with_item(&column.field_type, |item| grown(item, shape, place.item(), progress))
        }
        _ => progress.widen(column, &shape.column_type()?),
    }
}

pub(super) fn created(shape: &Shape, place: Place, progress: &mut Progress) -> Option<Type> {
    match shape {
        Shape::Struct(_) | Shape::List(_) | Shape::Map(_) if !place.may_nest() => None,
        Shape::Struct(fields) => Group::change(&[], place, |group| group.follow(fields, progress)),
        Shape::List(element) => created(element, place.item(), progress).map(list_of),
        Shape::Map(value) => created(value, place.item(), progress).map(map_of),
        _ => Some(progress.new_leaf(shape.column_type()?)),
    }
}
