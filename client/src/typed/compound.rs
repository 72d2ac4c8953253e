//! Passes the parts of arrays, maps and records to a `serde` type.

use caudal_schema::value::{Origin, Value};
use serde::de::value::BorrowedStrDeserializer;
use serde::de::{DeserializeSeed, Deserializer, Error as _, MapAccess, SeqAccess, Visitor};

use super::attempts::{Attempt, Mismatch};
use super::deserializer::ValueDeserializer;
use super::names::Entry;

pub(super) fn visit_items<'de, V: Visitor<'de>>(
    items: &'de [Value<'de>],
    attempt: &'de Attempt,
    visitor: V,
) -> Result<V::Value, Mismatch> {
    let mut access = Items { items, next: 0, attempt };
    let value = visitor.visit_seq(&mut access)?;
    if access.next < items.len() {
        return Err(Mismatch::invalid_length(items.len(), &"fewer items"));
    }
    Ok(value)
}

struct Items<'de> {
    items: &'de [Value<'de>],
    next: usize,
    attempt: &'de Attempt,
}

impl<'de> SeqAccess<'de> for Items<'de> {
    type Error = Mismatch;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Mismatch> {
        let index = self.next;
        let Some(item) = self.items.get(index) else { return Ok(None) };
        self.next += 1;
        seed.deserialize(ValueDeserializer::new(item, self.attempt))
            .map(Some)
            .map_err(|error| error.in_item(index))
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.items.len() - self.next)
    }
}

pub(super) struct Entries<'de> {
    rest: std::vec::IntoIter<Entry<'de>>,
    /// The entry whose key was read, but not its value.
    current: Option<Entry<'de>>,
    /// The type asks for keys as strings, so it is a map that keeps every entry.
    is_map: bool,
    attempt: &'de Attempt,
}

impl<'de> Entries<'de> {
    pub(super) fn new(entries: Vec<Entry<'de>>, attempt: &'de Attempt) -> Entries<'de> {
        Entries { rest: entries.into_iter(), current: None, is_map: false, attempt }
    }

    pub(super) fn visit<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Mismatch> {
        let result = visitor.visit_map(&mut self);
        if let Some(entry) = self.current
            && matches!(entry.origin, Origin::Default | Origin::Unset)
        {
            // The type has rejected the key of a default, for example because it already has that field under an alias.
            self.attempt.omit(entry.name);
        }
        let value = result?;
        match self.rest.find(|entry| entry.origin == Origin::Written && !entry.is_repeat) {
            Some(entry) => Err(Mismatch::custom("the type does not read this field").in_field(entry.name)),
            None => Ok(value),
        }
    }
}

impl<'de> MapAccess<'de> for Entries<'de> {
    type Error = Mismatch;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Mismatch> {
        self.current = self.rest.find(|entry| !(entry.is_repeat && self.is_map));
        let Some(entry) = self.current else { return Ok(None) };
        seed.deserialize(Key { text: entry.name, is_string: &mut self.is_map }).map(Some)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Mismatch> {
        let entry =
            self.current.take().ok_or_else(|| Mismatch::custom("a value was requested before its key"))?;
        let is_unset = entry.origin == Origin::Unset;
        let result =
            seed.deserialize(ValueDeserializer { value: entry.value, attempt: self.attempt, is_unset });
        if result.is_err() && (is_unset || (self.is_map && entry.origin == Origin::Default)) {
            // The record has no such value, so the type may do without it.
            self.attempt.omit(entry.name);
        }
        result.map_err(|error| error.in_field(entry.name))
    }
}

/// As in JSON, a key is text that can stand for a number or a boolean.
struct Key<'de, 'a> {
    text: &'de str,
    /// Set if the type asks for a string.
    is_string: &'a mut bool,
}

macro_rules! parse_key {
    ($($method:ident => $visit:ident),*) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
            // "+1" and "01" would silently replace the entry of "1".
            let is_json = serde_json::from_str::<serde::de::IgnoredAny>(self.text).is_ok();
            match self.text.parse() {
                Ok(value) if is_json => visitor.$visit(value),
                _ => self.deserialize_any(visitor),
            }
        })*
    };
}

impl<'de> Deserializer<'de> for Key<'de, '_> {
    type Error = Mismatch;

    parse_key! {
        deserialize_bool => visit_bool, deserialize_f32 => visit_f32, deserialize_f64 => visit_f64,
        deserialize_i8 => visit_i64, deserialize_i16 => visit_i64, deserialize_i32 => visit_i64,
        deserialize_u8 => visit_u64, deserialize_u16 => visit_u64, deserialize_u32 => visit_u64,
        deserialize_i64 => visit_i64, deserialize_i128 => visit_i128,
        deserialize_u64 => visit_u64, deserialize_u128 => visit_u128
    }

    serde::forward_to_deserialize_any! { char unit unit_struct seq tuple tuple_struct map struct identifier ignored_any }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        visitor.visit_borrowed_str(self.text)
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        *self.is_string = true;
        self.deserialize_any(visitor)
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        self.deserialize_str(visitor)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        visitor.visit_borrowed_bytes(self.text.as_bytes())
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        visitor.visit_enum(BorrowedStrDeserializer::new(self.text))
    }
}

/// The variant of an enum that an entry names.
pub(super) struct Variant<'de> {
    pub(super) name: &'de str,
    pub(super) content: ValueDeserializer<'de>,
}

impl<'de> serde::de::EnumAccess<'de> for Variant<'de> {
    type Error = Mismatch;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Mismatch> {
        seed.deserialize(BorrowedStrDeserializer::new(self.name)).map(|variant| (variant, self))
    }
}

impl<'de> serde::de::VariantAccess<'de> for Variant<'de> {
    type Error = Mismatch;

    fn unit_variant(self) -> Result<(), Mismatch> {
        self.newtype_variant()
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Mismatch> {
        seed.deserialize(self.content).map_err(|error| error.in_field(self.name))
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Mismatch> {
        self.content.deserialize_seq(visitor).map_err(|error| error.in_field(self.name))
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        self.content.deserialize_struct("", fields, visitor).map_err(|error| error.in_field(self.name))
    }
}
