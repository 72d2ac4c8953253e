//! Applies the aliases, defaults and logical types of a reader's Avro schema to a value that is stored as JSON.

use std::borrow::Cow;

use super::logical::Logical;
use super::resolve::{member, scalar};
use super::{Avro, Encoding, Type, TypeId};
use crate::Invalid;
use crate::binary::Budget;
use crate::value::{Member, Origin, Value};

type Entries<'a> = Vec<(Cow<'a, str>, Value<'a>)>;

impl Avro {
    /// What does not match the type stays as it is.
    pub(crate) fn resolve_json<'a>(
        &'a self,
        id: TypeId,
        value: Value<'a>,
        budget: &mut Budget,
    ) -> Result<Value<'a>, Invalid> {
        let kind = &self.types[id];
        Ok(match (&kind.encoding, value) {
            (_, Value::Source(text, value)) => {
                Value::Source(text, self.resolve_json(id, *value, budget)?.into())
            }
            (Encoding::Union(branches), value) => {
                let first = branches.iter().find(|id| !self.types[**id].is_nullable());
                match (self.named_branch(kind, branches, &value), first, value) {
                    (Some(id), _, Value::Map(entries)) => self.resolve_entries(id, entries, budget)?,
                    (_, Some(only), value) if !kind.is_tagged() => self.resolve_json(*only, value, budget)?,
                    (.., value) => value,
                }
            }
            (Encoding::Array(item), Value::Array(items)) => {
                let items = items.into_iter().map(|value| self.resolve_json(*item, value, budget));
                Value::Array(items.collect::<Result<_, _>>()?)
            }
            (Encoding::Map(item), Value::Map(entries)) => self.resolve_entries(*item, entries, budget)?,
            (Encoding::Record(_), Value::Map(entries)) => self.resolve_object(kind, entries, budget)?,
            (Encoding::Enum { .. }, value @ Value::Text(_)) => scalar(kind, kind, value),
            (_, value) => with_logical_forms(kind, value),
        })
    }

    /// The branch in whose name a value is wrapped.
    fn named_branch(&self, union: &Type, branches: &[TypeId], value: &Value<'_>) -> Option<TypeId> {
        let Value::Map(entries) = value else { return None };
        let [(name, _)] = &entries[..] else { return None };
        let by_full_name = union.positions.get(&**name).map(|at| branches[*at]);
        by_full_name.or_else(|| branches.iter().copied().find(|id| self.types[*id].short_name() == name))
    }

    fn resolve_entries<'a>(
        &'a self,
        item: TypeId,
        entries: Entries<'a>,
        budget: &mut Budget,
    ) -> Result<Value<'a>, Invalid> {
        let entries =
            entries.into_iter().map(|(key, value)| Ok((key, self.resolve_json(item, value, budget)?)));
        entries.collect::<Result<_, _>>().map(Value::Map)
    }

    fn resolve_object<'a>(
        &'a self,
        record: &'a Type,
        entries: Entries<'a>,
        budget: &mut Budget,
    ) -> Result<Value<'a>, Invalid> {
        let fields = record.fields();
        let mut is_present = vec![false; fields.len()];
        for at in entries.iter().filter_map(|(name, _)| record.positions.get(&**name)) {
            is_present[*at] = true;
        }
        let mut members = Vec::new();
        for (name, value) in entries {
            let alias =
                |at: usize| fields[at].aliases.iter().map(|alias| &**alias).find(|alias| *alias == name);
            let renamed = || (0..fields.len()).find(|at| !is_present[*at] && alias(*at).is_some());
            let Some(at) = record.positions.get(&*name).copied().or_else(renamed) else {
                let origin = Origin::WriterOnly;
                members.push(Member { name, written_name: None, aliases: Vec::new(), origin, value });
                continue;
            };
            is_present[at] = true;
            let value = self.resolve_json(fields[at].type_id, value, budget)?;
            members.push(Member { written_name: alias(at), ..member(&fields[at], Origin::Written, value) });
        }
        for (field, is_present) in fields.iter().zip(is_present) {
            if !is_present {
                members.extend(self.default_member(field, budget)?);
            }
        }
        Ok(Value::Record(members))
    }
}

fn with_logical_forms<'a>(kind: &'a Type, value: Value<'a>) -> Value<'a> {
    let other = match (kind.logical, &value) {
        (Some(Logical::Decimal { .. }), Value::Number(digits)) => {
            return Value::Decimal((*digits).to_owned());
        }
        (Some(Logical::Temporal(..)), Value::Number(count)) => {
            count.parse().ok().map(|count| scalar(kind, kind, Value::Long(count)))
        }
        (Some(Logical::Temporal(temporal, unit)), Value::Text(text)) => {
            let count = temporal.parse(text, false).map(|nanos| nanos.div_euclid(unit.into()));
            count.and_then(|count| count.try_into().ok()).map(Value::Long)
        }
        _ => None,
    };
    match other {
        Some(other) => value.or(other),
        None => value,
    }
}
