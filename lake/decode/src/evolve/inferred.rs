//! Gives each value a column. All values of a field are considered together, so their order does not decide its type.

use std::collections::HashMap;
use std::sync::Arc;

use iceberg::spec::{NestedField, PrimitiveType, Type};

use super::group::json_text;
use super::{Group, Place, Progress, leaf, list_of, with_item};
use crate::fit::{Fit, choose, fit};
use crate::names::{Name, Note};
use crate::shape::Shape;
use crate::value::Value;

type Member = (Arc<Name>, Value);

/// A value, with its type in the writer's schema.
type Sample<'a, T = Value> = (&'a T, Option<&'a Shape>);

impl Group {
    /// Each member comes with the shape of its object.
    pub(super) fn observe<'a>(
        &mut self,
        members: impl Iterator<Item = Sample<'a, Member>>,
        progress: &mut Progress,
    ) {
        let (mut fields, mut positions) = (Vec::<(&Name, Vec<Sample>)>::new(), HashMap::new());
        for ((name, value), shape) in members.filter(|((_, value), _)| !value.is_empty()) {
            let position = *positions.entry((&name.text, &name.tag)).or_insert(fields.len());
            if position == fields.len() {
                fields.push((name, Vec::new()));
            }
            fields[position].1.push((value, shape.and_then(|shape| shape.field(&name.text))));
        }
        fields.iter().for_each(|(name, samples)| self.observe_field(name, samples, progress));
    }

    fn observe_field(&mut self, name: &Name, samples: &[Sample], progress: &mut Progress) {
        let mut columns = self.visit(name, progress);
        if columns.iter().any(|&at| self.nodes[at].is_declared()) {
            return;
        }
        let is_blank = samples.iter().all(|(value, _)| value.is_blank());
        match columns[..] {
            [] if is_blank => {
                self.add(name, progress, |_, progress| {
                    Some((progress.new_leaf(PrimitiveType::String), Note::Blank))
                });
                return;
            }
            [first, ..] if !is_blank && self.nodes[first].note == Note::Blank => {
                columns.extend(self.settle(name, first, samples, progress));
            }
            _ => {}
        }
        for next in 0.. {
            if next == columns.len() {
                let Some(added) = self.add_for_misfits(name, &columns, samples, progress) else { return };
                columns.push(added);
            }
            // A column grows with its own values, and with those that have no column yet.
            let is_offered = |sample: &Sample| self.home(&columns, *sample).is_none_or(|home| home == next);
            let offered: Vec<Sample> = samples.iter().copied().filter(is_offered).collect();
            let column = &mut self.nodes[columns[next]].field;
            if let Some(grown) = grown(column, &offered, self.place.field(), progress) {
                *column.field_type = grown;
            }
        }
    }

    /// Gives a column of empty strings and dashes the type of its first other values. Returns a sibling, if that takes them instead.
    fn settle(
        &mut self,
        name: &Name,
        position: usize,
        samples: &[Sample],
        progress: &mut Progress,
    ) -> Option<usize> {
        self.nodes[position].set_note(Note::None);
        let create = |place, progress: &mut Progress| {
            let column = created(samples, false, place, progress)?;
            (column != Type::Primitive(PrimitiveType::String)).then_some((column, Note::None))
        };
        if progress.refittable.is_none() {
            // The old column takes every string, so a sibling for timestamps would stay empty.
            samples.iter().find(|(value, _)| !matches!(value, Value::Text(_)))?;
            return self.add(name, progress, create);
        }
        let (column, note) = self.within_limit(progress, create)?;
        progress.refit();
        self.nodes[position].replace(column);
        self.nodes[position].set_note(note);
        None
    }

    fn choose(&self, columns: &[usize], (value, shape): Sample) -> (usize, Fit) {
        let nodes = columns.iter().map(|&at| &self.nodes[at]);
        choose(nodes.map(|node| (&*node.field.field_type, &node.note)), value, shape)
    }

    /// Which of the columns takes the value, unless the value needs a better one.
    fn home(&self, columns: &[usize], sample: Sample) -> Option<usize> {
        let (chosen, fit) = self.choose(columns, sample);
        let node = |at: usize| &self.nodes[columns[at]];
        let is_content = match fit {
            Fit::None => false,
            Fit::Blank | Fit::Typed => true,
            // The title 1984 belongs with the other titles, but the price 0.5 does not belong with the price "n/a".
            Fit::Text => {
                let is_scalar = |at| node(at).field.field_type.is_primitive() && node(at).note != Note::Json;
                chosen == 0 && !(1..columns.len()).any(is_scalar)
            }
        };
        is_content.then_some(chosen)
    }

    /// Adds a column that holds at least one value better than the field's other columns do.
    fn add_for_misfits(
        &mut self,
        name: &Name,
        columns: &[usize],
        samples: &[Sample],
        progress: &mut Progress,
    ) -> Option<usize> {
        let has_json = columns.iter().any(|&at| self.nodes[at].note == Note::Json);
        let is_misfit = |sample: &Sample| {
            let is_json = has_json && matches!(sample.0, Value::Object(_) | Value::List(_));
            !is_json && !sample.0.is_blank() && self.home(columns, *sample).is_none()
        };
        let misfits: Vec<Sample> = samples.iter().copied().filter(is_misfit).collect();
        let fits: Vec<Fit> = misfits.iter().map(|sample| self.choose(columns, *sample).1).collect();
        self.add(name, progress, |place, progress| {
            let is_better =
                |column: &Type| misfits.iter().zip(&fits).any(|((value, _), old)| fit(column, value) > *old);
            match created(&misfits, false, place, progress).filter(is_better) {
                Some(column) => Some((column, Note::None)),
                None => fits.contains(&Fit::None).then(json_text),
            }
        })
    }
}

/// The type with which a column holds more of the values.
fn grown(column: &NestedField, samples: &[Sample], place: Place, progress: &mut Progress) -> Option<Type> {
    let items = match &*column.field_type {
        Type::Primitive(current) => {
            return progress.widen(column, &leaf::wanted(current, samples.iter().map(|(value, _)| *value))?);
        }
        Type::Struct(columns) => {
            return Group::change(columns.fields(), place, |group| group.observe(members(samples), progress));
        }
        Type::List(_) => elements(samples),
        Type::Map(_) => {
            members(samples).map(|((_, value), shape)| (value, shape.and_then(Shape::item))).collect()
        }
        Type::Variant(_) => return None,
    };
    with_item(&column.field_type, |item| grown(item, &items, place.item(), progress))
}

/// The type for most of the values. The element of a list has no siblings.
fn created(samples: &[Sample], is_element: bool, place: Place, progress: &mut Progress) -> Option<Type> {
    let (mut scalars, mut object_count, mut list_count) = (Vec::new(), 0, 0);
    for (value, _) in samples.iter().filter(|(value, _)| !value.is_blank()) {
        match value {
            Value::Object(_) => object_count += 1,
            Value::List(_) => list_count += 1,
            scalar => scalars.push(*scalar),
        }
    }
    if samples.iter().all(|(value, _)| value.is_empty()) {
        None
    } else if scalars.len() >= usize::max(object_count, list_count) {
        Some(progress.new_leaf(leaf::infer(&scalars, is_element)))
    } else if !place.may_nest() {
        None
    } else if object_count >= list_count {
        Group::change(&[], place, |group| group.observe(members(samples), progress))
    } else {
        created(&elements(samples), true, place.item(), progress).map(list_of)
    }
}

fn members<'a>(samples: &[Sample<'a>]) -> impl Iterator<Item = Sample<'a, Member>> {
    samples.iter().flat_map(|&(value, shape)| {
        let members = if let Value::Object(members) = value { &members[..] } else { &[] };
        members.iter().map(move |member| (member, shape))
    })
}

fn elements<'a>(samples: &[Sample<'a>]) -> Vec<Sample<'a>> {
    let all = samples.iter().flat_map(|&(value, shape)| {
        let elements = if let Value::List(elements) = value { &elements[..] } else { &[] };
        elements.iter().map(move |element| (element, shape.and_then(Shape::item)))
    });
    all.collect()
}
