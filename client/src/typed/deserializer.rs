//! Gives a `serde` type each value in the form that it asks for. A type that asks for none gets what `serde_json` would give it.

use std::sync::LazyLock;

use caudal_schema::value::{Branch, Origin, Value, fits_double};
use serde::de::value::{BorrowedStrDeserializer, SeqDeserializer};
use serde::de::{Deserializer, Error as _, Unexpected, Visitor};

use super::attempts::{Attempt, Choice, Mismatch};
use super::compound::{Entries, Variant, visit_items};
use super::names::{self, Entry};

/// Whether the application has enabled `arbitrary_precision`, with which `serde_json` passes on every digit of a number.
static JSON_KEEPS_DIGITS: LazyLock<bool> =
    LazyLock::new(|| "0.10".parse::<serde_json::Number>().is_ok_and(|number| number.to_string() == "0.10"));

#[derive(Clone, Copy)]
pub(super) struct ValueDeserializer<'de> {
    pub(super) value: &'de Value<'de>,
    pub(super) attempt: &'de Attempt,
    /// The field is absent, so an `Option` is `None`.
    pub(super) is_unset: bool,
}

/// What a type asks for.
#[derive(Clone, Copy, PartialEq)]
enum Shape {
    Null,
    Bool,
    Number,
    Text,
    Sequence,
    Object,
}

/// The first form of a value that has this shape.
fn find<'de>(value: &'de Value<'de>, shape: Shape) -> Option<&'de Value<'de>> {
    let has_shape = match value {
        Value::Source(_, inner) => return find(inner, shape),
        Value::Branch(branch) => return find(&branch.value, shape),
        Value::Either(_) if shape == Shape::Null => false,
        Value::Either(forms) => return forms.iter().find_map(|form| find(form, shape)),
        Value::Null => shape == Shape::Null,
        Value::Bool(_) => shape == Shape::Bool,
        Value::Long(_) | Value::Unsigned(_) | Value::Float(_) | Value::Double(_) | Value::Number(_) => {
            shape == Shape::Number
        }
        Value::Decimal(_) | Value::Symbol(_) => shape == Shape::Number || shape == Shape::Text,
        Value::Text(_) => shape == Shape::Text,
        Value::Bytes(_) | Value::Array(_) => shape == Shape::Sequence,
        Value::Map(_) | Value::Record(_) => shape == Shape::Object,
    };
    has_shape.then_some(value)
}

impl<'de> ValueDeserializer<'de> {
    pub(super) fn new(value: &'de Value<'de>, attempt: &'de Attempt) -> Self {
        ValueDeserializer { value, attempt, is_unset: false }
    }

    fn with(self, value: &'de Value<'de>) -> Self {
        ValueDeserializer::new(value, self.attempt)
    }

    /// Without a form of this shape, the visitor gets the usual one, and reports the mismatch.
    fn shaped(self, shape: Shape) -> Self {
        self.with(find(self.value, shape).unwrap_or(self.value))
    }

    fn entries<V: Visitor<'de>>(self, entries: Vec<Entry<'de>>, visitor: V) -> Result<V::Value, Mismatch> {
        Entries::new(entries, self.attempt).visit(visitor)
    }

    fn integer<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        let this = self.shaped(Shape::Number);
        if let Some(number) = this.value.to_whole_number() {
            return visit_integer(number, visitor);
        }
        match this.value {
            Value::Symbol(symbol) => match symbol.number {
                // `serde` would take an unsigned number in a buffered tag for the position of a variant.
                Some(number) => visitor.visit_i64(number),
                None => {
                    Err(Mismatch::custom(format_args!("the reader's schema has no symbol {}", symbol.name)))
                }
            },
            Value::Number(digits) => visit_wide_integer(digits, visitor),
            Value::Decimal(digits) => visit_wide_integer(digits, visitor),
            _ => this.deserialize_any(visitor),
        }
    }

    /// A number for a type that asks for no particular form.
    fn any_number<V: Visitor<'de>>(self, digits: &'de str, visitor: V) -> Result<V::Value, Mismatch> {
        let is_decimal = matches!(self.value, Value::Decimal(_));
        if is_decimal && self.attempt.chooses(Choice::DecimalsAsText) {
            return visitor.visit_borrowed_str(digits);
        }
        if small_integer(digits).is_some() {
            return visit_digits(digits, visitor);
        }
        // Decimal types accept doubles too, but would lose the scale or keep the binary error. Only their names reveal them.
        let wants_text = std::any::type_name::<V::Value>().contains("Decimal");
        let avoids_double = wants_text || *JSON_KEEPS_DIGITS || (is_decimal && !fits_double(digits));
        let choice = if wants_text { Choice::DecimalTypesAsDoubles } else { Choice::DecimalsAsDoubles };
        if !avoids_double || self.attempt.chooses(choice) {
            visit_digits(digits, visitor)
        } else if *JSON_KEEPS_DIGITS {
            serde_json::Deserializer::from_str(digits).deserialize_any(visitor).map_err(Mismatch::custom)
        } else {
            visitor.visit_borrowed_str(digits)
        }
    }

    /// The name of the variant that the value itself selects, and its content unless it is a unit variant.
    fn variant(self, variants: &[&str]) -> Option<(&'de str, Option<&'de Value<'de>>)> {
        match find(self.value, Shape::Text).or_else(|| find(self.value, Shape::Object))? {
            Value::Text(name) => Some((name, None)),
            Value::Symbol(symbol) if variants.contains(&symbol.name) => Some((symbol.name, None)),
            Value::Symbol(symbol) => Some((symbol.fallback.unwrap_or(symbol.name), None)),
            Value::Map(entries) if entries.len() == 1 => Some((&entries[0].0, Some(&entries[0].1))),
            Value::Record(members) => {
                let mut entries = names::for_fields(members, variants, self.attempt);
                entries.retain(|entry| matches!(entry.origin, Origin::Written | Origin::WriterOnly));
                if entries.len() > 1 {
                    entries.retain(|entry| find(entry.value, Shape::Null).is_none());
                }
                (entries.len() == 1).then(|| (entries[0].name, Some(entries[0].value)))
            }
            _ => None,
        }
    }
}

fn known_name<'de>(branch: &Branch<'de>, known: &[&str]) -> Option<&'de str> {
    branch.names.into_iter().find(|name| known.contains(name))
}

fn visit_integer<'de, V: Visitor<'de>>(number: i128, visitor: V) -> Result<V::Value, Mismatch> {
    match (u64::try_from(number), i64::try_from(number)) {
        (Ok(number), _) => visitor.visit_u64(number),
        (_, Ok(number)) => visitor.visit_i64(number),
        _ => visitor.visit_i128(number),
    }
}

fn visit_wide_integer<'de, V: Visitor<'de>>(digits: &str, visitor: V) -> Result<V::Value, Mismatch> {
    match (digits.parse(), digits.parse()) {
        (Ok(number), _) => visit_integer(number, visitor),
        (_, Ok(number)) => visitor.visit_u128(number),
        _ => visit_digits(digits, visitor),
    }
}

/// An integer of up to 64 bits. Only a double keeps the sign of `-0`.
fn small_integer(digits: &str) -> Option<i128> {
    let range = i128::from(i64::MIN)..=i128::from(u64::MAX);
    digits.parse().ok().filter(|number| range.contains(number) && digits != "-0")
}

/// Visits an integer, or else the nearest double, which `serde_json` does not always find.
fn visit_digits<'de, V: Visitor<'de>>(digits: &str, visitor: V) -> Result<V::Value, Mismatch> {
    if let Some(number) = small_integer(digits) {
        return visit_integer(number, visitor);
    }
    match digits.parse::<f64>() {
        Ok(number) if number.is_finite() => visitor.visit_f64(number),
        _ => Err(Mismatch::custom(format_args!("{digits} is out of range for f64"))),
    }
}

/// Rounds once; converting a double would round twice.
fn visit_float<'de, V: Visitor<'de>>(digits: &str, visitor: V) -> Result<V::Value, Mismatch> {
    match digits.parse::<f32>() {
        Ok(number) if number.is_finite() => visitor.visit_f32(number),
        _ => Err(Mismatch::custom(format_args!("{digits} is out of range for f32"))),
    }
}

/// Defines methods that ignore their arguments and call `$target`.
macro_rules! forward {
    ($target:ident: $($method:ident($($argument:ty),*)),*) => {
        $(fn $method<V: Visitor<'de>>(self, $(_: $argument,)* visitor: V) -> Result<V::Value, Mismatch> {
            self.$target(visitor)
        })*
    };
}

impl<'de> Deserializer<'de> for ValueDeserializer<'de> {
    type Error = Mismatch;

    forward!(integer: deserialize_i8(), deserialize_i16(), deserialize_i32(), deserialize_i64(), deserialize_i128());
    forward!(integer: deserialize_u8(), deserialize_u16(), deserialize_u32(), deserialize_u64(), deserialize_u128());
    forward!(deserialize_str: deserialize_string(), deserialize_char(), deserialize_identifier());
    forward!(deserialize_seq: deserialize_tuple(usize), deserialize_tuple_struct(&'static str, usize));
    forward!(deserialize_bytes: deserialize_byte_buf());
    forward!(deserialize_any: deserialize_unit(), deserialize_unit_struct(&'static str));

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        let attempt = self.attempt;
        match self.value {
            Value::Null => visitor.visit_unit(),
            Value::Bool(value) => visitor.visit_bool(*value),
            Value::Long(number) => visit_integer((*number).into(), visitor),
            Value::Unsigned(number) => visitor.visit_u64(*number),
            // The float 0.1 is the double 0.1, and not 0.10000000149011612.
            Value::Float(number) => visit_digits(&format!("{number:e}"), visitor),
            Value::Double(number) => visitor.visit_f64(*number),
            Value::Number(digits) => self.any_number(digits, visitor),
            Value::Decimal(digits) => self.any_number(digits, visitor),
            Value::Text(text) => visitor.visit_borrowed_str(text),
            Value::Bytes(bytes) => {
                SeqDeserializer::new(bytes.iter().map(|byte| u64::from(*byte))).deserialize_any(visitor)
            }
            Value::Array(items) => visit_items(items, attempt, visitor),
            Value::Map(entries) => {
                self.entries(entries.iter().map(|(key, value)| Entry::new(key, value)).collect(), visitor)
            }
            Value::Record(members) => self.entries(names::for_any(members, attempt), visitor),
            Value::Symbol(_) if attempt.chooses(Choice::SymbolsAsNumbers) => self.integer(visitor),
            Value::Symbol(_) => self.deserialize_str(visitor),
            Value::Branch(branch) if branch.is_wrapped && !attempt.chooses(Choice::BareUnions) => {
                self.entries(vec![Entry::new(branch.names[0], &branch.value)], visitor)
            }
            Value::Branch(branch) => self.with(&branch.value).deserialize_any(visitor),
            Value::Either(forms) => match &**forms {
                // Decimals have choices of their own, and null only marks the lack of a second form.
                [first @ Value::Decimal(_), _] | [first, Value::Null] => {
                    self.with(first).deserialize_any(visitor)
                }
                _ => self
                    .with(&forms[usize::from(attempt.chooses(Choice::SecondForms))])
                    .deserialize_any(visitor),
            },
            Value::Source(_, value) => self.with(value).deserialize_any(visitor),
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        self.shaped(Shape::Bool).deserialize_any(visitor)
    }

    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        match self.shaped(Shape::Number).value {
            Value::Float(number) => visitor.visit_f32(*number),
            Value::Double(number) if number.is_finite() => visit_float(&format!("{number:e}"), visitor),
            Value::Number(digits) => visit_float(digits, visitor),
            Value::Decimal(digits) => visit_float(digits, visitor),
            _ => self.deserialize_f64(visitor),
        }
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        match self.shaped(Shape::Number).value {
            Value::Number(digits) => visit_digits(digits, visitor),
            Value::Decimal(digits) => visit_digits(digits, visitor),
            other => self.with(other).deserialize_any(visitor),
        }
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        match self.shaped(Shape::Text).value {
            Value::Text(text) => visitor.visit_borrowed_str(text),
            Value::Decimal(digits) => visitor.visit_borrowed_str(digits),
            Value::Symbol(symbol) => {
                let is_chosen =
                    |name: &&str| *name != symbol.name && self.attempt.chooses(Choice::FallbackSymbols);
                visitor.visit_borrowed_str(symbol.fallback.filter(is_chosen).unwrap_or(symbol.name))
            }
            Value::Branch(branch) => self.with(&branch.value).deserialize_str(visitor),
            other => match other.to_text(self.attempt.format) {
                Some(text) => visitor.visit_string(text),
                // A visitor may accept more than it has asked for: that of a tag takes a number for a variant's position.
                None => Err(Mismatch::invalid_type(describe(other), &visitor)),
            },
        }
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        match find(self.value, Shape::Sequence).or_else(|| find(self.value, Shape::Text)) {
            Some(Value::Bytes(bytes)) => visitor.visit_borrowed_bytes(bytes),
            Some(Value::Text(text)) => visitor.visit_borrowed_bytes(text.as_bytes()),
            _ => self.deserialize_seq(visitor),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        self.shaped(Shape::Sequence).deserialize_any(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        match self.value {
            Value::Branch(_) => self.deserialize_any(visitor),
            _ => self.shaped(Shape::Object).deserialize_any(visitor),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        if self.is_unset || find(self.value, Shape::Null).is_some() {
            visitor.visit_none()
        } else {
            visitor.visit_some(self)
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        // Only `serde_json` can build its `RawValue`.
        if !name.starts_with("$serde_json::") {
            return visitor.visit_newtype_struct(self);
        }
        let raw = if let Value::Source(text, _) = self.value {
            serde_json::Deserializer::from_str(text).deserialize_newtype_struct(name, visitor)
        } else {
            let text = self.value.to_json().map_err(Mismatch::custom)?;
            serde_json::Deserializer::from_reader(text.as_bytes()).deserialize_newtype_struct(name, visitor)
        };
        raw.map_err(Mismatch::custom)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        if let Value::Branch(branch) = self.value
            && branch.is_wrapped
            && let Some(name) = known_name(branch, fields)
        {
            return self.entries(vec![Entry::new(name, &branch.value)], visitor);
        }
        match self.shaped(Shape::Object).value {
            Value::Record(members) => self.entries(names::for_fields(members, fields, self.attempt), visitor),
            other => self.with(other).deserialize_any(visitor),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        let mut variant = self.variant(variants);
        // The variants may be the types of a union. If JSON does not wrap its value, that is only the second choice.
        if let Value::Branch(branch) = self.value
            && let Some(name) = known_name(branch, variants)
            && (branch.is_wrapped || variant.is_none_or(|(name, _)| !variants.contains(&name)))
            && !self.attempt.chooses(Choice::BareUnions)
        {
            variant = Some((name, Some(&branch.value)));
        }
        match variant {
            Some((name, None)) => visitor.visit_enum(BorrowedStrDeserializer::new(name)),
            Some((name, Some(content))) => visitor.visit_enum(Variant { name, content: self.with(content) }),
            None => Err(Mismatch::invalid_type(describe(self.value), &visitor)),
        }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        visitor.visit_unit()
    }
}

fn describe(value: &Value<'_>) -> Unexpected<'static> {
    let shapes = [
        (Shape::Null, "null"),
        (Shape::Bool, "boolean"),
        (Shape::Number, "number"),
        (Shape::Sequence, "sequence"),
    ];
    let found = shapes.into_iter().find(|(shape, _)| find(value, *shape).is_some());
    found.map_or(Unexpected::Map, |(_, name)| Unexpected::Other(name))
}
