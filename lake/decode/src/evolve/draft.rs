//! A schema while it evolves: a tree that grows with each declared type and each value.

use std::sync::Arc;

use iceberg::spec::{ListType, MapType, NestedField, NestedFieldRef, PrimitiveType, StructType, Type};

use super::Progress;
use super::leaf::{Authority, Leaf, infer};
use crate::limits::{COLUMN_DEPTH_MAX, NAME_BYTES_MAX};
use crate::names::{ColumnIndex, Name, TakenNames};
use crate::shape::Shape;
use crate::value::Value;

/// The id of a field until [`Node::finish`] assigns one.
const NO_ID: i32 = -1;

/// Where a node is in the tree.
#[derive(Clone, Copy)]
pub(super) struct Place {
    depth: usize,
    /// Within a list or a map.
    is_repeated: bool,
}

impl Place {
    pub(super) const ROW: Place = Place { depth: 0, is_repeated: false };

    fn field(self) -> Place {
        Place { depth: self.depth + 1, ..self }
    }

    fn item(self) -> Place {
        Place { depth: self.depth + 1, is_repeated: true }
    }
}

/// The fields of the row or of a struct.
#[derive(Default)]
pub(super) struct Group {
    nodes: Vec<Node>,
    index: ColumnIndex,
    taken: TakenNames,
    is_in_table: bool,
}

impl Group {
    pub(super) fn of_row(payload: &[NestedFieldRef], source: &[NestedFieldRef]) -> Group {
        let mut group = Group::existing(payload);
        group.taken.reserve_metadata_columns();
        source.iter().for_each(|column| _ = group.taken.insert(&column.name));
        group
    }

    fn existing(columns: &[NestedFieldRef]) -> Group {
        let mut group = Group { is_in_table: true, ..Group::default() };
        for column in columns {
            group.taken.insert(&column.name);
            group.push(Node::existing(column));
        }
        group
    }

    fn push(&mut self, node: Node) {
        self.index.insert(&node.field, self.nodes.len());
        self.nodes.push(node);
    }

    pub(super) fn declare_row(&mut self, row: &Shape, authority: Authority, progress: &mut Progress) {
        if let Shape::Struct(fields) = row {
            self.declare(&fields.list, authority, Place::ROW, progress);
        }
    }

    fn declare(
        &mut self,
        fields: &[(Arc<Name>, Shape)],
        authority: Authority,
        place: Place,
        progress: &mut Progress,
    ) {
        for (name, shape) in fields {
            self.visit(name, place, progress, |kind, progress| {
                kind.declare(shape, authority, place.field(), progress)
            });
        }
    }

    pub(super) fn observe(&mut self, members: &[(Arc<Name>, Value)], place: Place, progress: &mut Progress) {
        for (name, value) in members {
            self.visit(name, place, progress, |kind, progress| kind.observe(value, place.field(), progress));
        }
    }

    /// Applies `grow` to the column of a field. A new column is kept only if `grow` gives it a type.
    fn visit(
        &mut self,
        name: &Name,
        place: Place,
        progress: &mut Progress,
        grow: impl FnOnce(&mut Kind, &mut Progress),
    ) {
        if let Some(position) = self.index.find(name) {
            return grow(&mut self.nodes[position].kind, progress);
        }
        let needs_rewrite = place.is_repeated && self.is_in_table;
        if name.text.len() > NAME_BYTES_MAX || needs_rewrite && !progress.may_rewrite {
            return;
        }
        let mut kind = Kind::Unknown;
        grow(&mut kind, progress);
        if matches!(kind, Kind::Unknown) {
            return;
        }
        if needs_rewrite {
            progress.rewrite.get_or_insert_default();
        }
        let mut node = Node::new(&self.taken.take(&name.text), kind);
        node.field.doc = name.comment(&node.field.name);
        self.push(node);
    }

    pub(super) fn finish(self, progress: &mut Progress) -> Vec<NestedFieldRef> {
        self.nodes.into_iter().map(|node| node.finish(progress)).collect()
    }
}

struct Node {
    /// Everything but the type, which is in `kind`.
    field: NestedField,
    kind: Kind,
}

impl Node {
    fn new(name: &str, kind: Kind) -> Node {
        Node { field: NestedField::optional(NO_ID, name, PrimitiveType::String.into()), kind }
    }

    fn existing(field: &NestedField) -> Node {
        let kind = match &*field.field_type {
            Type::Primitive(primitive) => Kind::Leaf(Leaf::existing(primitive)),
            Type::Struct(fields) => Kind::Struct(Group::existing(fields.fields())),
            Type::List(list) => Kind::List(Box::new(Node::existing(&list.element_field))),
            Type::Map(map) => {
                Kind::Map(Some(map.key_field.clone()), Box::new(Node::existing(&map.value_field)))
            }
            Type::Variant(_) => Kind::Unsupported,
        };
        Node { field: field.clone(), kind }
    }

    fn finish(self, progress: &mut Progress) -> NestedFieldRef {
        let Node { mut field, kind } = self;
        if field.id == NO_ID {
            field.id = progress.next_id();
        }
        *field.field_type = match kind {
            Kind::Unknown | Kind::Unsupported => return field.into(),
            Kind::Leaf(leaf) => {
                let (primitive, needs_rewrite) = leaf.finish(progress.may_rewrite);
                if needs_rewrite {
                    let old_id = std::mem::replace(&mut field.id, progress.next_id());
                    progress.rewrite.get_or_insert_default().old_ids.insert(field.id, old_id);
                }
                Type::Primitive(primitive)
            }
            Kind::Struct(group) => Type::Struct(StructType::new(group.finish(progress))),
            Kind::List(element) => Type::List(ListType::new(element.finish(progress))),
            Kind::Map(key, value) => {
                let new_key =
                    || NestedField::map_key_element(progress.next_id(), PrimitiveType::String.into()).into();
                Type::Map(MapType::new(key.unwrap_or_else(new_key), value.finish(progress)))
            }
        };
        field.into()
    }
}

enum Kind {
    /// Nothing has given the column a type yet.
    Unknown,
    Leaf(Leaf),
    Struct(Group),
    List(Box<Node>),
    /// The key, unless the map is new, and the value.
    Map(Option<NestedFieldRef>, Box<Node>),
    Unsupported,
}

impl Kind {
    fn declare(&mut self, shape: &Shape, authority: Authority, place: Place, progress: &mut Progress) {
        if self.may_begin(place, progress) {
            *self = match shape {
                Shape::Struct(_) => Kind::Struct(Group::default()),
                Shape::List(_) => Kind::List(Box::new(Node::new("element", Kind::Unknown))),
                Shape::Map(_) => Kind::Map(None, Box::new(Node::new("value", Kind::Unknown))),
                _ => Kind::leaf(shape.column_type(), progress),
            };
        }
        match (&mut *self, shape) {
            (Kind::Struct(group), Shape::Struct(fields)) => {
                group.declare(&fields.list, authority, place, progress)
            }
            (Kind::List(item), Shape::List(shape)) | (Kind::Map(_, item), Shape::Map(shape)) => {
                item.kind.declare(shape, authority, place.item(), progress);
            }
            (Kind::Leaf(leaf), _) => {
                if let Some(declared) = shape.column_type() {
                    leaf.declare(&declared, authority, progress.may_rewrite);
                }
            }
            _ => {}
        }
        self.discard_if_empty();
    }

    fn observe(&mut self, value: &Value, place: Place, progress: &mut Progress) {
        if self.may_begin(place, progress) {
            *self = match value {
                Value::Object(_) => Kind::Struct(Group::default()),
                Value::List(_) => Kind::List(Box::new(Node::new("element", Kind::Unknown))),
                _ => Kind::leaf(infer(value), progress),
            };
        }
        match (&mut *self, value) {
            (Kind::Leaf(leaf), _) => return leaf.observe(value),
            (Kind::Struct(group), Value::Object(members)) => group.observe(members, place, progress),
            (Kind::List(item), Value::List(elements)) => {
                elements.iter().for_each(|element| item.kind.observe(element, place.item(), progress));
            }
            (Kind::Map(_, item), Value::Object(members)) => {
                members.iter().for_each(|(_, member)| item.kind.observe(member, place.item(), progress));
            }
            _ => {}
        }
        self.discard_if_empty();
    }

    fn may_begin(&self, place: Place, progress: &Progress) -> bool {
        matches!(self, Kind::Unknown) && place.depth <= COLUMN_DEPTH_MAX && progress.columns_left > 0
    }

    fn leaf(primitive: Option<PrimitiveType>, progress: &mut Progress) -> Kind {
        let Some(primitive) = primitive else { return Kind::Unknown };
        progress.columns_left -= 1;
        Kind::Leaf(Leaf::new(primitive))
    }

    /// Parquet cannot store a struct without fields, or a list without an element type.
    fn discard_if_empty(&mut self) {
        let is_empty = match self {
            Kind::Struct(group) => group.nodes.is_empty() && !group.is_in_table,
            Kind::List(item) | Kind::Map(_, item) => matches!(item.kind, Kind::Unknown),
            _ => false,
        };
        if is_empty {
            *self = Kind::Unknown;
        }
    }
}
