//! Reads Avro into a [`Value`], with the names and defaults of a reader's schema. What does not resolve stays as it was written.

use std::borrow::Cow;

use super::compare::{has_name, is_readable};
use super::logical::Logical;
use super::{Avro, Encoding, Field, Step, Type, TypeId, Visitor};
use crate::binary::Budget;
use crate::decimal::Decimal;
use crate::frame::uuid_text;
use crate::value::{Branch, Member, Origin, Symbol, Value, text_or_bytes};
use crate::{Invalid, Problem, Scalar};

impl Avro {
    pub(crate) fn to_value<'a>(&'a self, payload: &[u8], reader: &'a Avro) -> Result<Value<'a>, Invalid> {
        let budget = &mut Budget::of_tree();
        let raw = Collector::collect(budget, |collector| self.read(payload, collector))?;
        Resolver { writer: self, reader, budget }.value(self.root, Some(reader.root), raw)
    }

    /// The member for a field that a record lacks. `None` if the field has no usable default.
    pub(super) fn default_member<'a>(
        &'a self,
        field: &'a Field,
        budget: &mut Budget,
    ) -> Result<Option<Member<'a>>, Invalid> {
        let bytes = match self.encode_default(field) {
            Ok(bytes) => bytes,
            Err(error) if matches!(error.problem(), Problem::Mismatch(_)) => return Ok(None),
            Err(error) => return Err(error.in_field(&field.name)),
        };
        budget.spend(size_of::<Member<'_>>() + bytes.len())?;
        let raw = Collector::collect(budget, |collector| self.read_type(field.type_id, &bytes, collector))?;
        let value = Resolver { writer: self, reader: self, budget }.value(field.type_id, None, raw)?;
        let origin = if matches!(value, Value::Null) { Origin::Unset } else { Origin::Default };
        Ok(Some(member(field, origin, value)))
    }
}

pub(super) fn member<'a>(field: &'a Field, origin: Origin, value: Value<'a>) -> Member<'a> {
    let aliases = field.aliases.iter().map(|alias| &**alias).collect();
    Member { name: Cow::Borrowed(&field.name), written_name: None, aliases, origin, value }
}

/// Collects the parts of each compound value in an array. A map's keys and a union's position precede their values.
struct Collector<'b> {
    open: Vec<Vec<Value<'static>>>,
    budget: &'b mut Budget,
    result: Result<Value<'static>, Invalid>,
}

impl Collector<'_> {
    fn collect(
        budget: &mut Budget,
        read: impl FnOnce(&mut Collector<'_>) -> Result<(), Invalid>,
    ) -> Result<Value<'static>, Invalid> {
        let mut collector = Collector { open: Vec::new(), budget, result: Ok(Value::Null) };
        read(&mut collector)?;
        collector.result
    }

    fn push(&mut self, value: Value<'static>) {
        if self.result.is_err() {
            return;
        }
        // One byte of the payload can stand for a long symbol.
        let text_bytes = if let Value::Text(text) = &value { text.len() } else { 0 };
        match (self.budget.spend(size_of::<Value<'_>>() + text_bytes), self.open.last_mut()) {
            (Ok(()), Some(parts)) => parts.push(value),
            (spent, _) => self.result = spent.map(|()| value),
        }
    }
}

impl Visitor for Collector<'_> {
    fn scalar(&mut self, _id: TypeId, value: Scalar<'_>) {
        self.push(value.into());
    }

    fn open(&mut self, _id: TypeId) {
        self.open.push(Vec::new());
    }

    fn step(&mut self, _id: TypeId, step: Step<'_>) {
        match step {
            Step::Key(key) => self.push(Scalar::Text(key).into()),
            Step::Branch(at) => self.push(Value::Unsigned(at as u64)),
            Step::Field(_) | Step::Item => {}
        }
    }

    fn close(&mut self, _id: TypeId) {
        let parts = self.open.pop().expect("invariant: only an open value is closed");
        self.push(Value::Array(parts));
    }
}

struct Resolver<'a, 'b> {
    writer: &'a Avro,
    reader: &'a Avro,
    budget: &'b mut Budget,
}

impl<'a> Resolver<'a, '_> {
    /// Selects the branches of both schemas, either of which may have a union here.
    fn value(&mut self, written: TypeId, read: Option<TypeId>, raw: Value<'a>) -> Result<Value<'a>, Invalid> {
        let declared = &self.writer.types[written];
        let (written, raw) = match (&declared.encoding, raw) {
            (Encoding::Union(branches), Value::Array(mut parts)) => match (parts.pop(), parts.pop()) {
                (Some(raw), Some(Value::Unsigned(at))) => (&self.writer.types[branches[at as usize]], raw),
                _ => unreachable!("invariant: a union has a position and a value"),
            },
            (_, raw) => (declared, raw),
        };
        let wanted = read.map(|id| &self.reader.types[id]);
        let read = wanted.and_then(|wanted| self.counterpart(wanted, written));
        let value = match raw {
            Value::Null => return Ok(Value::Null),
            Value::Array(parts) => self.compound(written, read, parts)?,
            raw => scalar(written, read.unwrap_or(written), raw),
        };
        let is_union = |kind: &Type| matches!(kind.encoding, Encoding::Union(_));
        if !is_union(declared) && !wanted.is_some_and(is_union) {
            return Ok(value);
        }
        let read = read.unwrap_or(written);
        let names = [&written.name, written.short_name(), &read.name, read.short_name()];
        Ok(Value::Branch(Box::new(Branch { names, is_wrapped: declared.is_tagged(), value })))
    }

    /// The reader's type, or its branch, that reads the written type. A reader that is older than a rename has no alias for
    /// it, so the writer's aliases count too.
    fn counterpart(&self, wanted: &'a Type, written: &Type) -> Option<&'a Type> {
        let matches = |candidate: &&Type| {
            is_readable(candidate, written) && (has_name(candidate, written) || has_name(written, candidate))
        };
        let Encoding::Union(branches) = &wanted.encoding else { return Some(wanted).filter(matches) };
        let same = wanted.positions.get(&written.name).map(|at| &branches[*at]);
        same.into_iter().chain(branches).map(|id| &self.reader.types[*id]).find(matches)
    }

    fn compound(
        &mut self,
        written: &'a Type,
        read: Option<&'a Type>,
        parts: Vec<Value<'a>>,
    ) -> Result<Value<'a>, Invalid> {
        let read_item = match read.map(|read| &read.encoding) {
            Some(Encoding::Array(item) | Encoding::Map(item)) => Some(*item),
            _ => None,
        };
        match &written.encoding {
            Encoding::Array(item) => {
                let items = parts.into_iter().map(|raw| self.value(*item, read_item, raw));
                items.collect::<Result<_, _>>().map(Value::Array)
            }
            Encoding::Map(item) => {
                let mut entries = Vec::new();
                let mut parts = parts.into_iter();
                while let (Some(Value::Text(key)), Some(raw)) = (parts.next(), parts.next()) {
                    entries.push((key, self.value(*item, read_item, raw)?));
                }
                Ok(Value::Map(entries))
            }
            _ => self.record(written, read, parts),
        }
    }

    fn record(
        &mut self,
        written: &'a Type,
        read: Option<&'a Type>,
        parts: Vec<Value<'a>>,
    ) -> Result<Value<'a>, Invalid> {
        assert_eq!(parts.len(), written.fields().len(), "invariant: a record has a value for each field");
        let mut unmatched: Vec<_> = read.map_or(&[][..], Type::fields).iter().map(Some).collect();
        let mut members = Vec::with_capacity(parts.len());
        for (source, raw) in written.fields().iter().zip(parts) {
            self.budget.spend(size_of::<Member<'_>>() + source.aliases.len() * size_of::<&str>())?;
            let field = read.and_then(|read| unmatched[field_position(read, written, source)?].take());
            let value = self.value(source.type_id, field.map(|field| field.type_id), raw)?;
            let origin = if read.is_some() && field.is_none() { Origin::WriterOnly } else { Origin::Written };
            let mut member = member(field.unwrap_or(source), origin, value);
            member.written_name = Some(&*source.name).filter(|name| *name != member.name);
            members.push(member);
        }
        for field in unmatched.into_iter().flatten() {
            members.extend(self.reader.default_member(field, self.budget)?);
        }
        Ok(Value::Record(members))
    }
}

/// The reader's field for a written one: that of the same name, or else one that an alias of either schema connects with it.
fn field_position(read: &Type, written: &Type, source: &Field) -> Option<usize> {
    let is_renamed = |field: &Field| {
        (field.aliases.contains(&source.name) || source.aliases.contains(&field.name))
            && !written.positions.contains_key(&field.name)
    };
    read.positions.get(&source.name).copied().or_else(|| read.fields().iter().position(is_renamed))
}

/// Adds the forms that the types give to a value without parts.
pub(super) fn scalar<'a>(written: &'a Type, read: &'a Type, raw: Value<'a>) -> Value<'a> {
    match (written.logical, &raw) {
        (Some(Logical::Temporal(kind, unit)), Value::Long(count)) => {
            let nanos = i128::from(*count) * i128::from(unit);
            let read_unit = if let Some(Logical::Temporal(_, unit)) = read.logical { unit } else { unit };
            let count = nanos.div_euclid(read_unit.into());
            let count = i64::try_from(count).map_or_else(|_| Value::Decimal(count.to_string()), Value::Long);
            match kind.format(nanos) {
                Some(text) => Value::Text(text.into()).or(count),
                None => count,
            }
        }
        (Some(Logical::Decimal { precision, scale }), Value::Bytes(bytes)) => {
            match Decimal::from_bytes(bytes, scale).filter(|number| number.precision() <= precision) {
                Some(number) => Value::Decimal(number.to_string()).or(raw),
                // As a string, the bytes could be mistaken for digits.
                None => raw.or(Value::Null),
            }
        }
        (Some(Logical::Uuid), Value::Bytes(bytes)) => {
            let text = uuid_text(bytes[..].try_into().expect("invariant: a UUID has 16 bytes"));
            Value::Text(text.into()).or(raw)
        }
        (None, Value::Long(_) | Value::Bytes(_))
            if matches!(read.logical, Some(Logical::Temporal(..) | Logical::Decimal { .. })) =>
        {
            raw.clone().or(scalar(read, read, raw))
        }
        _ => match (&written.encoding, &read.encoding, &raw) {
            (Encoding::Enum { .. }, Encoding::Enum { symbols, .. }, Value::Text(name)) => {
                let Some((name, _)) = written.positions.get_key_value(&**name) else { return raw };
                let position = read.positions.get(name).copied().or(read.default_symbol);
                let fallback = position.map(|at| &*symbols[at]);
                Value::Symbol(Box::new(Symbol { name, fallback, number: position.map(|at| at as i64) }))
            }
            (Encoding::String, Encoding::Bytes, _) | (Encoding::Bytes, Encoding::String, _) => {
                text_or_bytes(raw)
            }
            _ => raw,
        },
    }
}
