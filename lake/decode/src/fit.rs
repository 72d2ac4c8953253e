//! Which of a field's columns takes a value. The evolution of a schema and the builders of its columns share this rule.

use iceberg::spec::{PrimitiveType, Type};

use crate::cell;
use crate::evolve::widened;
use crate::names::Note;
use crate::shape::Shape;
use crate::value::Value;

/// How well a column holds a value, from worst to best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fit {
    None,
    /// The cell is null, but a value such as `""` or `[]` is no reason for another column.
    Blank,
    /// As text, although the value is not a string.
    Text,
    /// In the column's type, exactly or approximately.
    Typed,
}

/// A struct takes any object, because each member finds a column of its own.
pub(crate) fn fit(column: &Type, value: &Value) -> Fit {
    match (column, value) {
        (_, Value::Null) | (Type::Struct(_), Value::Object(_)) => Fit::Typed,
        (Type::List(list), Value::List(elements)) => worst(&list.element_field.field_type, elements.iter()),
        (Type::Map(map), Value::Object(members)) => {
            worst(&map.value_field.field_type, members.iter().map(|(_, member)| member))
        }
        (Type::Primitive(primitive), _) if cell::holds(primitive, value) => Fit::Typed,
        (Type::Primitive(primitive), _) if cell::substitute(primitive, value).is_some() => {
            if *primitive == PrimitiveType::String { Fit::Text } else { Fit::Typed }
        }
        _ if value.is_blank() => Fit::Blank,
        _ => Fit::None,
    }
}

fn worst<'a>(column: &Type, items: impl Iterator<Item = &'a Value>) -> Fit {
    items.map(|item| fit(column, item)).min().unwrap_or(Fit::Typed)
}

/// Whether a column has the type in a writer's schema, or a wider one.
pub(crate) fn covers(column: &Type, shape: &Shape) -> bool {
    match (column, shape) {
        (Type::Struct(_), Shape::Struct(_)) => true,
        (Type::List(list), Shape::List(shape)) => covers(&list.element_field.field_type, shape),
        (Type::Map(map), Shape::Map(shape)) => covers(&map.value_field.field_type, shape),
        (Type::Primitive(primitive), _) => {
            shape.column_type().and_then(|other| widened(primitive, &other)).as_ref() == Some(primitive)
        }
        _ => false,
    }
}

/// The position of the column for a value: the declared one, or the first with the type in the writer's schema, or else the
/// first with the best fit.
pub(crate) fn choose<'a>(
    columns: impl Iterator<Item = (&'a Type, &'a Note)>,
    value: &Value,
    shape: Option<&Shape>,
) -> (usize, Fit) {
    let (mut chosen, mut best) = (0, (Fit::None, false));
    for (position, (column, note)) in columns.enumerate() {
        let fit = match note {
            Note::Declared(_) => return (position, Fit::Typed),
            Note::Json => Fit::Text,
            Note::None | Note::Blank => fit(column, value),
        };
        let rank = (fit, shape.is_some_and(|shape| covers(column, shape)));
        if rank > best {
            (chosen, best) = (position, rank);
        }
    }
    (chosen, best.0)
}
