//! Converts JSON to Avro. A value of a union may be bare, or wrapped in the name of its type.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::logical::Logical;
use super::{Avro, Encoding, Field, Type, TypeId};
use crate::binary::{Budget, put_zigzag};
use crate::decimal::Decimal;
use crate::error::alternatives;
use crate::json::{self, Json};
use crate::limits::VALUE_BYTES;
use crate::scalar::{INT32, INT64};
use crate::time::Temporal;
use crate::{Allowance, Invalid, Problem};

impl Avro {
    pub(crate) fn encode(
        &self,
        document: &[u8],
        coerce: bool,
        allowance: &Allowance,
    ) -> Result<Vec<u8>, Invalid> {
        let mut encoder = Encoder { coerce, ..Encoder::new(self, document.len()) };
        encoder.budget.limit_to(allowance);

        let encoded = encoder.root(&json::parse(document)?);
        encoder.budget.settle(allowance).and(encoded)
    }

    /// Like [`Avro::encode`], but truncates times to their unit, and takes the position of an enum's symbol.
    pub(crate) fn encode_adapting(&self, document: &[u8]) -> Result<Vec<u8>, Invalid> {
        Encoder { adapts: true, ..Encoder::new(self, document.len()) }.root(&json::parse(document)?)
    }

    /// The document with the changes of [`Avro::encode_adapting`], so that [`Avro::encode`] accepts it.
    pub(crate) fn adapt(&self, document: &[u8]) -> Result<Vec<u8>, Invalid> {
        let mut value = json::parse(document)?;
        let mut encoder = Encoder { adapts: true, ..Encoder::new(self, document.len()) };
        encoder.root(&value)?;
        if encoder.adapted.is_empty() {
            return Ok(document.to_vec());
        }
        replace(&mut value, &mut encoder.adapted.into_iter().collect());
        Ok(value.to_string().into_bytes())
    }

    pub(super) fn encode_default(&self, field: &Field) -> Result<Vec<u8>, Invalid> {
        let default = field.default.as_deref().ok_or_else(Invalid::missing_field)?;
        let mut encoder = Encoder::new(self, default.len());
        encoder.default(field.type_id, default, 0)?;
        Ok(encoder.out)
    }

    /// Whether a field's default does not match its type, and how many steps it took to find out.
    pub(super) fn check_default(&self, field: &Field) -> (bool, usize) {
        let default = field.default.as_deref().unwrap_or_default();
        let mut encoder = Encoder::new(self, default.len());
        let encoded = encoder.default(field.type_id, default, 0);
        (
            encoded.is_err_and(|error| matches!(error.problem(), Problem::Mismatch(_))),
            encoder.budget.values_spent(),
        )
    }
}

struct Encoder<'a> {
    schema: &'a Avro,
    out: Vec<u8>,
    /// It also pays for the branches that were tried in vain.
    budget: Budget,
    coerce: bool,
    /// Defaults have neither wrappers nor the readable forms of bytes.
    is_default: bool,
    /// See [`Avro::encode_adapting`].
    adapts: bool,
    /// The address of each value that was adapted, and the string that was encoded instead.
    adapted: Vec<(usize, String)>,
}

impl Encoder<'_> {
    fn new(schema: &Avro, input_bytes: usize) -> Encoder<'_> {
        let budget = Budget::of_memory(input_bytes + schema.fields);
        Encoder {
            schema,
            out: Vec::new(),
            budget,
            coerce: false,
            is_default: false,
            adapts: false,
            adapted: Vec::new(),
        }
    }

    fn root(&mut self, value: &Json<'_>) -> Result<Vec<u8>, Invalid> {
        if self.schema.is_raw() {
            return self.bytes(&self.schema.types[self.schema.root], value);
        }
        self.value(self.schema.root, value, 0)?;
        Ok(std::mem::take(&mut self.out))
    }

    fn value(&mut self, id: TypeId, value: &Json<'_>, depth: usize) -> Result<(), Invalid> {
        self.budget.value(depth)?;
        let kind = &self.schema.types[id];
        if self.adapts
            && !self.is_default
            && let Some(text) = adapted(kind, value)
        {
            self.scalar(kind, &Json::String(Cow::Borrowed(&text)))?;
            self.adapted.push((std::ptr::from_ref(value).addr(), text));
            return Ok(());
        }
        match (&kind.encoding, value) {
            (Encoding::Union(branches), _) => return self.union(id, branches, value, depth + 1),
            (Encoding::Record(fields), Json::Object(members)) => {
                return self.record(kind, fields, members, depth + 1);
            }
            (Encoding::Array(item), Json::Array(items)) => {
                self.count(items.len());
                for (index, value) in items.iter().enumerate() {
                    self.value(*item, value, depth + 1).map_err(|error| error.in_item(index))?;
                }
            }
            (Encoding::Map(item), Json::Object(members)) => {
                self.count(members.len());
                for (key, value) in members {
                    self.budget.spend(key.len())?;
                    self.sized(key.as_bytes());
                    self.value(*item, value, depth + 1).map_err(|error| error.in_field(key))?;
                }
            }
            _ => return self.scalar(kind, value),
        }
        self.out.push(0);
        Ok(())
    }

    fn count(&mut self, items: usize) {
        if items > 0 {
            put_zigzag(items as i64, &mut self.out);
        }
    }

    fn sized(&mut self, bytes: &[u8]) {
        put_zigzag(bytes.len() as i64, &mut self.out);
        self.out.extend_from_slice(bytes);
    }

    fn record(
        &mut self,
        record: &Type,
        fields: &[Field],
        members: &[(Cow<'_, str>, Json<'_>)],
        depth: usize,
    ) -> Result<(), Invalid> {
        self.budget.spend(fields.len())?;
        let mut values = vec![None; fields.len()];
        for (name, value) in members {
            self.budget.spend(name.len())?;
            let at =
                record.positions.get(&**name).ok_or_else(|| Invalid::unknown_field(&record.name, name))?;
            if values[*at].replace(value).is_some() {
                return Err(Invalid::repeated_field(name));
            }
        }
        for (field, value) in fields.iter().zip(values) {
            let is_nullable = || self.schema.types[field.type_id].is_nullable();
            let value = value.filter(|value| !self.coerce || **value != Json::Null || is_nullable());
            let written = match (value, &field.default) {
                (Some(value), _) => self.value(field.type_id, value, depth),
                (None, Some(default)) => self.default(field.type_id, default, depth),
                (None, None) if is_nullable() => self.value(field.type_id, &Json::Null, depth),
                (None, None) => Err(Invalid::missing_field()),
            };
            written.map_err(|error| error.in_field(&field.name))?;
        }
        Ok(())
    }

    fn default(&mut self, id: TypeId, default: &str, depth: usize) -> Result<(), Invalid> {
        // A recursive type keeps one parsed default for each level.
        self.budget
            .spend(default.len() * if default.starts_with(['[', '{']) { VALUE_BYTES / 2 } else { 1 })?;
        let value = json::parse(default.as_bytes())?;
        let was_default = std::mem::replace(&mut self.is_default, true);
        let written = self.value(id, &value, depth);
        self.is_default = was_default;
        written.map_err(|error| match error.problem() {
            Problem::Mismatch(_) => {
                Invalid::mismatch("the field is missing, and its default does not match its type")
            }
            _ => error,
        })
    }

    /// Writes the first branch that accepts the value.
    fn union(
        &mut self,
        id: TypeId,
        branches: &[TypeId],
        value: &Json<'_>,
        depth: usize,
    ) -> Result<(), Invalid> {
        if self.adapts && self.schema.types[id].is_tagged() {
            // A branch that takes the value unchanged has precedence.
            self.adapts = false;
            let written = self.union(id, branches, value, depth);
            self.adapts = true;
            if !written.as_ref().is_err_and(|error| matches!(error.problem(), Problem::Mismatch(_))) {
                return written;
            }
        }
        self.budget.spend(branches.len())?;
        let adapted_before = self.adapted.len();
        let (start, coerce) = (self.out.len(), self.coerce);
        let mut best: Option<((bool, usize), Invalid)> = None;
        for (at, content, coerces) in self.candidates(id, branches, value) {
            put_zigzag(at as i64, &mut self.out);
            self.coerce = coerces;
            let written = self.value(branches[at], content, depth);
            self.coerce = coerce;
            let error = match written {
                Err(error) if matches!(error.problem(), Problem::Mismatch(_)) => error,
                done => return done,
            };
            self.out.truncate(start);
            self.adapted.truncate(adapted_before);
            // The most useful error is that of the branch that was named, or else the deepest one.
            let rank = (!std::ptr::eq(content, value), error.path().split_terminator(['.', '[']).count());
            if best.as_ref().is_none_or(|(best, _)| rank > *best) {
                best = Some((rank, error));
            }
        }
        Err(match best {
            Some((rank, error)) if rank > (false, 0) || !self.schema.types[id].is_tagged() => error,
            _ => value.unexpected(&self.schema.describe(id)),
        })
    }

    /// The branches to try, each with its value and whether that may be coerced. The form that decoding produces is first.
    fn candidates<'v>(
        &self,
        id: TypeId,
        branches: &[TypeId],
        value: &'v Json<'v>,
    ) -> Vec<(usize, &'v Json<'v>, bool)> {
        let (union, branch) = (&self.schema.types[id], |at: &usize| &self.schema.types[branches[*at]]);
        let bare =
            || (0..branches.len()).filter(|at| branch(at).is_nullable() == matches!(value, Json::Null));
        let mut candidates: Vec<(usize, &'v Json<'v>, bool)> = Vec::new();
        if self.coerce && union.is_tagged() && !matches!(value, Json::Object(_) | Json::Array(_)) {
            candidates.extend(bare().map(|at| (at, value, false)));
        }
        candidates.extend(bare().map(|at| (at, value, self.coerce)));
        if let Some(text) = value.numeral().filter(|_| union.is_tagged() && !self.is_default) {
            candidates.sort_by_cached_key(|(at, _, coerces)| {
                (*coerces, rounding(&self.schema.types[branches[*at]], text))
            });
        }
        if matches!(value, Json::Array(_)) {
            // An array of small numbers also stands for bytes, but only if no branch is an array.
            candidates.sort_by_key(|(at, ..)| !matches!(branch(at).encoding, Encoding::Array(_)));
        }
        if let Json::Object(members) = value
            && let [(name, content)] = &members[..]
            && !self.is_default
            && let Some(at) = union
                .positions
                .get(&**name)
                .copied()
                .or_else(|| bare().find(|at| branch(at).short_name() == name))
        {
            candidates
                .insert(if union.is_tagged() { 0 } else { candidates.len() }, (at, content, self.coerce));
        }
        candidates
    }

    fn scalar(&mut self, kind: &Type, value: &Json<'_>) -> Result<(), Invalid> {
        self.budget.spend(value.numeral().map_or(0, str::len))?;
        match &kind.encoding {
            Encoding::Null if *value == Json::Null => {}
            Encoding::Null => return Err(value.unexpected("null")),
            Encoding::Boolean => self.out.push(value.to_bool(self.coerce)?.into()),
            Encoding::Int | Encoding::Long => put_zigzag(self.integer(kind, value)? as i64, &mut self.out),
            Encoding::Float => self.out.extend(value.to_float(self.coerce)?.to_le_bytes()),
            Encoding::Double => self.out.extend(value.to_double(self.coerce)?.to_le_bytes()),
            Encoding::String => self.sized(value.to_text(self.coerce)?.as_bytes()),
            Encoding::Bytes => {
                let bytes = self.bytes(kind, value)?;
                self.sized(&bytes);
            }
            Encoding::Fixed(size) => match self.bytes(kind, value)? {
                bytes if bytes.len() == *size as usize => self.out.extend(bytes),
                _ => return Err(value.unexpected(&format!("a value of {size} bytes"))),
            },
            Encoding::Enum { symbols, .. } => {
                let at = value.to_text(self.coerce).ok().and_then(|symbol| kind.positions.get(symbol));
                let unknown = || value.unexpected(&alternatives(&mut symbols.iter().map(|symbol| &**symbol)));
                put_zigzag(*at.ok_or_else(unknown)? as i64, &mut self.out);
            }
            Encoding::Array(_) => return Err(value.unexpected("an array")),
            Encoding::Map(_) | Encoding::Record(_) | Encoding::Union(_) => {
                return Err(value.unexpected("an object"));
            }
        }
        Ok(())
    }

    fn integer(&self, kind: &Type, value: &Json<'_>) -> Result<i128, Invalid> {
        let range = if matches!(kind.encoding, Encoding::Int) { INT32 } else { INT64 };
        let (Some(Logical::Temporal(temporal, unit)), Json::String(text)) = (kind.logical, value) else {
            return value.to_integer(range, self.coerce);
        };
        let unit = i128::from(unit);
        match temporal.parse(text, self.coerce) {
            Some(nanos) if nanos % unit == 0 && range.contains(&(nanos / unit)) => Ok(nanos / unit),
            Some(_) => {
                Err(value.unexpected("a value within the precision and the range of the field's type"))
            }
            None => value.to_integer(range, self.coerce).map_err(|_| value.unexpected(temporal.example())),
        }
    }

    fn bytes(&mut self, kind: &Type, value: &Json<'_>) -> Result<Vec<u8>, Invalid> {
        match (kind.logical, value) {
            (_, Json::String(_)) if self.is_default => {}
            (_, Json::Array(bytes))
                if !self.is_default || matches!(kind.logical, Some(Logical::Decimal { .. })) =>
            {
                self.budget.spend(bytes.len() * VALUE_BYTES)?;
                return bytes.iter().map(|byte| Ok(byte.to_integer(0..=255, false)? as u8)).collect();
            }
            (Some(Logical::Decimal { precision, scale }), _) => {
                let number = value.numeral().and_then(|text| Decimal::parse(text)?.with_scale(scale));
                let Some(number) = number.filter(|number| number.precision() <= precision) else {
                    return Err(
                        value.unexpected(&format!("a decimal with precision {precision} and scale {scale}"))
                    );
                };
                let bytes = number.to_bytes();
                let size = if let Encoding::Fixed(size) = kind.encoding { size as usize } else { 0 };
                self.budget.spend(size + bytes.len().pow(2))?;
                let sign = if bytes[0] < 0x80 { 0 } else { 0xff };
                return Ok([vec![sign; size.saturating_sub(bytes.len())], bytes].concat());
            }
            (Some(Logical::Uuid), _) => {
                let hex = value.as_str().map(|text| text.replace('-', ""));
                let hex = hex.filter(|hex| hex.len() == 32 && !hex.starts_with('+'));
                let number = hex.and_then(|hex| u128::from_str_radix(&hex, 16).ok());
                return Ok(number.ok_or_else(|| value.unexpected("a UUID"))?.to_be_bytes().to_vec());
            }
            _ => {}
        }
        let bytes: Result<_, _> = value.to_text(self.coerce)?.chars().map(u8::try_from).collect();
        bytes.map_err(|_| value.unexpected("a string with one character from U+0000 to U+00FF for each byte"))
    }
}

/// The string for a time that is more precise than its type, or for the position of an enum's symbol.
fn adapted(kind: &Type, value: &Json<'_>) -> Option<String> {
    match (kind.logical, &kind.encoding, value) {
        (Some(Logical::Temporal(temporal, unit)), _, Json::String(text)) if temporal != Temporal::Date => {
            let nanos = temporal.parse(text, false)?;
            let excess = nanos.rem_euclid(unit.into());
            if excess == 0 { None } else { temporal.format(nanos - excess) }
        }
        (_, Encoding::Enum { symbols, .. }, Json::Number(position)) => {
            Some(symbols.get(position.parse::<usize>().ok()?)?.to_string())
        }
        _ => None,
    }
}

/// Replaces the values at these addresses with strings.
fn replace(value: &mut Json<'_>, strings: &mut BTreeMap<usize, String>) {
    match value {
        Json::Array(items) => items.iter_mut().for_each(|item| replace(item, strings)),
        Json::Object(members) => members.iter_mut().for_each(|(_, member)| replace(member, strings)),
        _ => {
            if let Some(text) = strings.remove(&std::ptr::from_mut(value).addr()) {
                *value = Json::String(text.into());
            }
        }
    }
}

/// Ranks a branch for a number: 2 if it is rounded to a float, 1 if an integer is rounded to a double, and otherwise 0.
fn rounding(branch: &Type, text: &str) -> u8 {
    if !matches!(branch.encoding, Encoding::Float | Encoding::Double) {
        return 0;
    }
    let loses_digits = |it: f64| it.is_finite() && (it as f32).to_string().parse::<f64>() != Ok(it);
    match (&branch.encoding, text.parse::<i128>()) {
        (Encoding::Float, Ok(integer)) if integer as f32 as i128 != integer => 2,
        (Encoding::Float, Err(_)) if text.parse::<f64>().is_ok_and(loses_digits) => 2,
        (Encoding::Double, Ok(integer)) if integer as f64 as i128 != integer => 1,
        _ => 0,
    }
}
