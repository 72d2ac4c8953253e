//! Compares schemas by position, as they read a value that has no schema id: Avro has no field tags.

use std::mem::discriminant;

use serde_json::Value;

use super::logical::Logical;
use super::{Avro, Encoding, Field, Type, TypeId};
use crate::Incompatibility;
use crate::comparison::Comparison;
use crate::compatibility::POSITION_CHANGED;
use crate::limits::expansion_max;
use crate::output::Output;

/// How two versions of a schema may read the same bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Overlap {
    /// If both accept the bytes, they read the same values.
    Harmless,
    /// A nested record has grown, so the fields after it may shift.
    Shifted,
    /// A position has changed its meaning.
    Conflicting,
}

struct Walk<'a> {
    new: &'a Avro,
    old: &'a Avro,
    comparison: Comparison<'a>,
    /// Whether a value can follow that of the root type.
    is_root_nested: bool,
}

impl Avro {
    pub(crate) fn position_conflicts(&self, old: &Avro) -> Vec<Incompatibility> {
        self.walk(old).0
    }

    /// Compares this schema with an older version.
    pub fn overlap(&self, old: &Avro) -> Overlap {
        match self.walk(old) {
            (conflicts, _) if !conflicts.is_empty() => Overlap::Conflicting,
            (_, true) => Overlap::Shifted,
            _ => Overlap::Harmless,
        }
    }

    /// Whether an older version also accepts these bytes, and gives them another meaning.
    pub fn is_ambiguous(&self, old: &Avro, bytes: &[u8], overlap: impl FnOnce() -> Overlap) -> bool {
        if old.read(bytes, &mut ()).is_err() {
            return false;
        }
        let json = |schema: &Avro| schema.to_json(bytes, Output::new(expansion_max(bytes.len()))).ok();
        let parse = |text: Option<String>| serde_json::from_str::<Value>(&text?).ok();
        match overlap() {
            Overlap::Harmless => false,
            Overlap::Shifted => {
                parse(json(self)).zip(parse(json(old))).is_none_or(|(new, old)| disagree(&new, &old))
            }
            Overlap::Conflicting => json(self).is_none_or(|new| Some(new) != json(old)),
        }
    }

    /// Also returns whether a nested record has changed its length.
    fn walk(&self, old: &Avro) -> (Vec<Incompatibility>, bool) {
        let mut walk = Walk { new: self, old, comparison: Comparison::default(), is_root_nested: false };
        let (mut has_root_grown, mut has_grown) = (false, false);
        walk.comparison.require("", self.root, old.root);
        while let Some((new_id, old_id)) = walk.comparison.next_pair() {
            let grows = walk.compare(new_id, old_id);
            *if new_id == self.root { &mut has_root_grown } else { &mut has_grown } |= grows;
        }
        (walk.comparison.finish(), has_grown || (has_root_grown && walk.is_root_nested))
    }
}

impl<'a> Walk<'a> {
    /// Returns whether they are records with different numbers of fields.
    fn compare(&mut self, new_id: TypeId, old_id: TypeId) -> bool {
        let (new, old) = (&self.new.types[new_id], &self.old.types[old_id]);
        match (&new.encoding, &old.encoding) {
            (Encoding::Record(fields), Encoding::Record(previous)) => {
                fields.iter().zip(previous).for_each(|(new, old)| self.field(new, old));
                return fields.len() != previous.len();
            }
            (Encoding::Enum { symbols, .. }, Encoding::Enum { symbols: previous, .. }) => {
                self.comparison.spend(symbols.len());
                if let Some((new, old)) = symbols.iter().zip(previous).find(|(new, old)| new != old) {
                    self.moved("", new, old);
                }
            }
            (Encoding::Union(branches), Encoding::Union(previous)) => {
                branches.iter().zip(previous).for_each(|(new, old)| self.branch(*new, *old));
            }
            (Encoding::Array(new), Encoding::Array(old)) | (Encoding::Map(new), Encoding::Map(old)) => {
                self.require("[]", *new, *old)
            }
            _ if has_same_encoding(new, old) => {}
            _ => self.recoded("", new_id, old_id),
        }
        false
    }

    fn field(&mut self, new: &'a Field, old: &Field) {
        self.comparison.spend(new.aliases.len());
        if new.name == old.name || new.aliases.contains(&old.name) {
            self.require(&new.name, new.type_id, old.type_id);
        } else {
            self.moved(&new.name, &new.name, &old.name);
        }
    }

    fn branch(&mut self, new_id: TypeId, old_id: TypeId) {
        let (new, old) = (&self.new.types[new_id], &self.old.types[old_id]);
        self.comparison.spend(new.aliases.len());
        if super::compare::has_name(new, old) {
            self.require("", new_id, old_id)
        } else {
            self.moved("", &new.name, &old.name)
        }
    }

    /// A pair of types is compared only once, but every field whose encoding has changed is reported.
    fn require(&mut self, step: &'a str, new: TypeId, old: TypeId) {
        self.is_root_nested |= new == self.new.root;
        if has_same_encoding(&self.new.types[new], &self.old.types[old]) {
            self.comparison.require(step, new, old);
        } else {
            self.recoded(step, new, old);
        }
    }

    fn moved(&mut self, step: &str, new: &str, old: &str) {
        let problem = format!(
            "{new} takes the position of {old}, so records without a schema id would be misread; only append"
        );
        self.comparison.report(POSITION_CHANGED, step, &problem);
    }

    fn recoded(&mut self, step: &str, new: TypeId, old: TypeId) {
        let (new, old) = (self.new.describe(new), self.old.describe(old));
        let problem = format!(
            "the new {new} has another encoding or unit than the old {old}, so records without a schema id would be misread; append a new field"
        );
        self.comparison.report(POSITION_CHANGED, step, &problem);
    }
}

fn has_same_encoding(new: &Type, old: &Type) -> bool {
    use Encoding::{Bytes, Fixed, Int, Long, String};
    let has_same_unit = match (&new.logical, &old.logical) {
        (Some(Logical::Decimal { scale, .. }), Some(Logical::Decimal { scale: previous, .. })) => {
            scale == previous
        }
        (Some(Logical::Temporal(_, unit)), Some(Logical::Temporal(_, previous))) => unit == previous,
        _ => true,
    };
    match (&new.encoding, &old.encoding) {
        _ if !has_same_unit => false,
        (Int | Long, Int | Long) | (Bytes | String, Bytes | String) => true,
        (Fixed(new), Fixed(old)) => new == old,
        (new, old) => discriminant(new) == discriminant(old),
    }
}

/// Whether a field has different values. A renamed field does not count, nor does the wrapper of a union that has grown.
fn disagree(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Object(one), Value::Object(other)) => {
            one.iter().any(|(name, value)| other.get(name).is_some_and(|it| disagree(value, it)))
        }
        (Value::Array(one), Value::Array(other)) => {
            one.len() != other.len() || one.iter().zip(other).any(|(one, other)| disagree(one, other))
        }
        (Value::Object(wrapper), bare) | (bare, Value::Object(wrapper)) => {
            wrapper.values().all(|it| disagree(it, bare))
        }
        _ => one != other,
    }
}
