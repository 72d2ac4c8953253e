//! The columns of the row or of a struct while they evolve, and the limits on new ones.

use iceberg::spec::{NestedField, NestedFieldRef, PrimitiveType, StructType, Type};

use super::{NO_ID, Progress, children, has_struct};
use crate::limits::{COLUMN_DEPTH_MAX, FIELD_COLUMNS_MAX, NAME_BYTES_MAX, TOP_LEVEL_COLUMNS_MAX};
use crate::names::{ColumnIndex, Name, Note, TakenNames};
use crate::stored::is_supported;

/// Where a type is in the schema.
#[derive(Clone, Copy, Default)]
pub(super) struct Place {
    depth: usize,
    /// Within a list or a map.
    is_repeated: bool,
    /// Within a column that is being created.
    is_new: bool,
}

impl Place {
    pub(super) fn field(self) -> Place {
        Place { depth: self.depth + 1, ..self }
    }

    pub(super) fn item(self) -> Place {
        Place { is_repeated: true, ..self.field() }
    }

    pub(super) fn may_nest(self) -> bool {
        self.depth < COLUMN_DEPTH_MAX
    }
}

pub(super) struct Node {
    pub(super) field: NestedField,
    pub(super) note: Note,
    pub(super) is_dropped: bool,
}

impl Node {
    pub(super) fn set_note(&mut self, note: Note) {
        self.field.doc = note.replace_in(self.field.doc.as_deref());
        self.note = note;
    }

    pub(super) fn is_declared(&self) -> bool {
        matches!(self.note, Note::Declared(_))
    }

    /// Gives the column a type that is unrelated to its old one.
    pub(super) fn replace(&mut self, column: Type) {
        (self.field.id, *self.field.field_type) = (NO_ID, column);
    }
}

pub(super) struct Group {
    pub(super) nodes: Vec<Node>,
    pub(super) place: Place,
    index: ColumnIndex,
    taken: TakenNames,
    /// New siblings. They are named last, so that a new field `address_2` keeps its name.
    unnamed: Vec<usize>,
    /// Old files have this struct within a list or a map.
    needs_rewrite: bool,
    /// The row, or a struct with a declared field, which cannot become JSON text. Its fields get columns beyond the limit.
    is_exempt: bool,
}

impl Group {
    pub(super) fn of_row(payload: &[NestedFieldRef], source: &[NestedFieldRef]) -> Group {
        let mut group = Group::new(payload, Place::default());
        group.taken.reserve_metadata_columns();
        source.iter().for_each(|column| _ = group.taken.insert(&column.name));
        group
    }

    fn new(columns: &[NestedFieldRef], place: Place) -> Group {
        let node = |column: &NestedFieldRef| Node {
            field: (**column).clone(),
            note: Note::of_column(column),
            is_dropped: false,
        };
        let mut taken = TakenNames::default();
        columns.iter().for_each(|column| _ = taken.insert(&column.name));
        Group {
            nodes: columns.iter().map(node).collect(),
            place,
            index: ColumnIndex::new(columns),
            taken,
            unnamed: Vec::new(),
            needs_rewrite: place.is_repeated && columns.iter().any(|column| column.id != NO_ID),
            is_exempt: place.depth == 0 || has_declaration(columns),
        }
    }

    /// A struct after a change of its columns. Parquet cannot store one without fields.
    pub(super) fn change(
        columns: &[NestedFieldRef],
        place: Place,
        change: impl FnOnce(&mut Group),
    ) -> Option<Type> {
        let mut group = Group::new(columns, place);
        change(&mut group);
        (!group.nodes.is_empty()).then(|| Type::Struct(StructType::new(group.finish())))
    }

    /// Begins the work on a field. Returns the positions of its columns.
    pub(super) fn visit(&self, name: &Name, progress: &mut Progress) -> Vec<usize> {
        let columns: Vec<usize> = self.index.columns(name).filter(|&at| !self.nodes[at].is_dropped).collect();
        if self.place.depth == 0 {
            let may_refit = progress.constraints.may_rewrite
                && columns.iter().all(|&at| is_refittable(&self.nodes[at].field, progress));
            progress.refittable = may_refit.then(|| self.source(name).text.into());
        }
        columns
    }

    /// The field as its first column knows it, which may be under an earlier name.
    fn source(&self, name: &Name) -> Name {
        self.index.find(name).map_or_else(|| name.clone(), |first| Name::of_column(&self.nodes[first].field))
    }

    pub(super) fn may_grow(&self, progress: &Progress) -> bool {
        !self.needs_rewrite || progress.constraints.may_rewrite
    }

    /// Adds a column of the type that `create` returns, as far as the limits allow. Returns its position.
    pub(super) fn add(
        &mut self,
        name: &Name,
        progress: &mut Progress,
        create: impl FnOnce(Place, &mut Progress) -> Option<(Type, Note)>,
    ) -> Option<usize> {
        let columns = self.index.columns(name).count();
        let has_space = match columns {
            _ if self.place.is_new => !progress.is_exhausted,
            0 => progress.columns_left > 0 || (self.is_exempt && self.nodes.len() < TOP_LEVEL_COLUMNS_MAX),
            _ => true,
        };
        if !has_space
            || columns >= FIELD_COLUMNS_MAX
            || name.text.len() > NAME_BYTES_MAX
            || !self.may_grow(progress)
        {
            return None;
        }
        let (column, note) = self.within_limit(progress, |place, progress| {
            let created = create(place, progress)?;
            // The last column of a field must take whatever follows.
            Some(if columns + 1 == FIELD_COLUMNS_MAX { json_text() } else { created })
        })?;
        Some(self.push(name, column, note))
    }

    /// Creates a type. A struct that exceeds the limit on columns becomes JSON text as a whole.
    pub(super) fn within_limit(
        &self,
        progress: &mut Progress,
        create: impl FnOnce(Place, &mut Progress) -> Option<(Type, Note)>,
    ) -> Option<(Type, Note)> {
        let columns_left = progress.columns_left;
        progress.is_exhausted &= self.place.is_new;
        let mut created = create(Place { is_new: true, ..self.place.field() }, progress);
        if progress.is_exhausted && created.as_ref().is_some_and(|(column, _)| has_struct(column)) {
            created = Some(json_text());
        }
        match created {
            None => progress.columns_left = columns_left,
            Some((_, Note::Json)) => {
                progress.columns_left = columns_left;
                progress.new_leaf(PrimitiveType::String);
            }
            Some(_) => {}
        }
        created
    }

    /// Adds a column regardless of the limits. Returns its position.
    pub(super) fn push(&mut self, name: &Name, column: Type, note: Note) -> usize {
        let position = self.nodes.len();
        let column_name = match self.index.find(name) {
            Some(first) => {
                self.unnamed.push(position);
                self.nodes[first].field.name.clone()
            }
            None => self.taken.take(&name.text),
        };
        let mut field = NestedField::optional(NO_ID, &column_name, column);
        field.doc = note.replace_in(self.source(name).comment(&column_name).as_deref());
        self.index.insert(&field, position);
        self.nodes.push(Node { field, note, is_dropped: false });
        position
    }

    pub(super) fn finish(mut self) -> Vec<NestedFieldRef> {
        for position in self.unnamed {
            let Node { field, note, .. } = &mut self.nodes[position];
            let source = Name::of_column(field);
            field.name = self.taken.take(&field.name);
            field.doc = note.replace_in(source.comment(&field.name).as_deref());
        }
        self.nodes.into_iter().filter(|node| !node.is_dropped).map(|node| node.field.into()).collect()
    }
}

pub(super) fn json_text() -> (Type, Note) {
    (PrimitiveType::String.into(), Note::Json)
}

fn has_declaration(columns: &[NestedFieldRef]) -> bool {
    columns.iter().any(|column| {
        matches!(Note::of_column(column), Note::Declared(_)) || has_declaration(children(&column.field_type))
    })
}

fn is_refittable(column: &NestedField, progress: &Progress) -> bool {
    !progress.constraints.fixed.contains(&column.id)
        && is_supported(&column.field_type)
        && children(&column.field_type).iter().all(|child| is_refittable(child, progress))
}
