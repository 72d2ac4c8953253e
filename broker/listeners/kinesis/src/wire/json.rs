//! Parses JSON without copying its strings.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};

use super::{Span, Value, check_limits};

pub(super) fn parse(body: &[u8]) -> serde_json::Result<Vec<Value>> {
    // Validating the whole body is faster than validating each string.
    let mut json = serde_json::Deserializer::from_str(str::from_utf8(body).map_err(Error::custom)?);
    let mut parser = Parser { body_address: body.as_ptr().addr(), values: Vec::new(), depth: 0 };
    (&mut parser).deserialize(&mut json)?;
    json.end().map(|()| parser.values)
}

struct Parser {
    body_address: usize,
    values: Vec<Value>,
    depth: usize,
}

impl<'de> DeserializeSeed<'de> for &mut Parser {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<(), D::Error> {
        let index = self.values.len();
        check_limits(index, self.depth).map_err(Error::custom)?;
        self.values.push(Value::Null);
        self.depth += 1;
        self.values[index] = json.deserialize_any(&mut *self)?;
        self.depth -= 1;
        Ok(())
    }
}

impl<'de> Visitor<'de> for &mut Parser {
    type Value = Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("any value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Boolean(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(Value::Integer(value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(Value::Integer(value.try_into().unwrap_or(i64::MAX)))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(Value::Float(value))
    }

    fn visit_borrowed_str<E>(self, text: &'de str) -> Result<Value, E> {
        let start = text.as_ptr().addr() - self.body_address;
        Ok(Value::Text(Span::Body(start..start + text.len())))
    }

    fn visit_str<E>(self, text: &str) -> Result<Value, E> {
        Ok(Value::Text(Span::Copied(text.as_bytes().into())))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        while items.next_element_seed(&mut *self)?.is_some() {}
        Ok(Value::List(self.values.len()))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Value, A::Error> {
        while members.next_key_seed(&mut *self)?.is_some() {
            members.next_value_seed(&mut *self)?;
        }
        Ok(Value::Object(self.values.len()))
    }
}
