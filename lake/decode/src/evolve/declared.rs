//! Applies a user's declaration. If the table can be rewritten, the field's stored values are converted to the declared type.

use std::sync::Arc;

use iceberg::spec::Type;

use super::leaf::is_promotion;
use super::registered::created;
use super::{Group, Place, Progress, children, has_struct, with_item};
use crate::column::Column;
use crate::names::{Name, Note};

impl Group {
    /// `path` leads from this struct to the declared field.
    pub(super) fn declare(&mut self, path: &[Arc<Name>], column: &Column, progress: &mut Progress) {
        let Some((name, path)) = path.split_first() else { return };
        let columns = self.visit(name, progress);
        if path.is_empty() {
            return self.declare_field(name, &columns, column, progress);
        }
        if columns.iter().any(|&at| self.nodes[at].is_declared()) {
            return ignore(column, "the field that contains it has a declared type");
        }
        let place = self.place.field();
        if let Some(&position) = columns.iter().find(|&&at| has_struct(&self.nodes[at].field.field_type)) {
            let parent = &mut *self.nodes[position].field.field_type;
            if let Some(changed) = within(parent, place, |group| group.declare(path, column, progress)) {
                *parent = changed;
            }
        } else if self.may_grow(progress) {
            // Old objects stay in their column of JSON text, because the new struct lacks their other fields.
            progress.refittable.take_if(|_| !columns.is_empty());
            if let Some(parent) = Group::change(&[], place, |group| group.declare(path, column, progress)) {
                self.push(name, parent, Note::None);
            }
        } else {
            ignore(column, IN_LIST);
        }
    }

    fn declare_field(&mut self, name: &Name, columns: &[usize], column: &Column, progress: &mut Progress) {
        let note = Note::Declared(column.declared.clone());
        if columns.iter().any(|&at| self.nodes[at].note == note) {
            return;
        }
        let Some(declared) = created(&column.declared.shape, Place::default(), progress) else { return };
        let promotion = |at: usize| promoted(&self.nodes[at].field.field_type, &declared);
        let kept = columns.iter().find_map(|&at| Some((at, promotion(at)?)));
        let needs_refit = match (columns, &kept) {
            // Release 0.3.0 did not store declarations, so these strings may be JSON text already.
            ([_], Some(_)) if column.declared.is_json() => false,
            ([], _) | ([_], Some(_)) => progress.constraints.has_unfit,
            _ => true,
        };
        let is_refitted = needs_refit && progress.refit();
        let position = match (kept, columns.first()) {
            (Some((position, promoted)), _) if !is_refitted || position == columns[0] => {
                *self.nodes[position].field.field_type = promoted;
                position
            }
            (_, Some(&first)) if is_refitted => {
                self.nodes[first].replace(declared);
                first
            }
            _ if self.may_grow(progress) => self.push(name, declared, Note::None),
            _ => return ignore(column, IN_LIST),
        };
        for &other in columns.iter().filter(|&&other| other != position) {
            let other = &mut self.nodes[other];
            other.is_dropped = is_refitted;
            if other.note != Note::Json {
                other.set_note(Note::None);
            }
        }
        self.nodes[position].set_note(note);
    }
}

const IN_LIST: &str = "it needs a new field within a list, and the table cannot be rewritten";

fn ignore(column: &Column, reason: &str) {
    tracing::warn!("the declaration of column {:?} has no effect: {reason}", column.name());
}

/// Changes the struct that a column is, or that its lists contain.
fn within(column: &Type, place: Place, change: impl FnOnce(&mut Group)) -> Option<Type> {
    match column {
        Type::Struct(columns) => Group::change(columns.fields(), place, change),
        _ => with_item(column, |item| within(&item.field_type, place.item(), change)),
    }
}

/// The declared type with the column's field ids, if old files can be read with it.
fn promoted(column: &Type, declared: &Type) -> Option<Type> {
    match (column, declared) {
        (Type::Primitive(from), Type::Primitive(to)) => is_promotion(from, to).then(|| declared.clone()),
        (Type::List(_), Type::List(_)) | (Type::Map(_), Type::Map(_)) => {
            with_item(column, |item| promoted(&item.field_type, &children(declared)[0].field_type))
        }
        _ => None,
    }
}
