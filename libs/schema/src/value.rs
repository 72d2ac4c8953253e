//! Decoded values that keep every form and name under which an application's type may ask for them.

use std::borrow::Cow;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use crate::decimal::Decimal;
use crate::json::{self, Builder};
use crate::limits::TREE_BYTES_MAX;
use crate::output::Output;
use crate::{Format, Invalid, Scalar};

/// A key or a value, or a part of one.
#[derive(Debug, Clone)]
#[expect(missing_docs, reason = "the types describe the simple cases")]
pub enum Value<'a> {
    Null,
    Bool(bool),
    Long(i64),
    Unsigned(u64),
    Float(f32),
    Double(f64),
    /// A number of a JSON document, as it was written.
    Number(&'a str),
    /// The digits of a decimal.
    Decimal(String),
    Text(Cow<'a, str>),
    Bytes(Cow<'a, [u8]>),
    Array(Vec<Value<'a>>),
    Map(Vec<(Cow<'a, str>, Value<'a>)>),
    Record(Vec<Member<'a>>),
    Symbol(Box<Symbol<'a>>),
    Branch(Box<Branch<'a>>),
    /// The form that a value has in JSON, and another one, such as a timestamp's text and its count.
    Either(Box<[Value<'a>; 2]>),
    /// A part of a JSON document, with its text.
    Source(&'a str, Box<Value<'a>>),
}

/// A field of a record.
#[derive(Debug, Clone)]
pub struct Member<'a> {
    /// Its name in the reader's schema, or else in the writer's.
    pub name: Cow<'a, str>,
    /// Its name in the writer's schema, if that differs.
    pub written_name: Option<&'a str>,
    /// Avro's aliases, or Protobuf's JSON names.
    pub aliases: Vec<&'a str>,
    /// Where its value comes from.
    pub origin: Origin,
    /// Its value.
    pub value: Value<'a>,
}

/// Where the value of a field comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// The record.
    Written,
    /// The record, but the reader's schema lacks the field.
    WriterOnly,
    /// The reader's Avro schema, which has a default other than null.
    Default,
    /// The field is absent. The value is for types that cannot express that.
    Unset,
}

/// A value of an enum.
#[derive(Debug, Clone)]
pub struct Symbol<'a> {
    /// Its name.
    pub name: &'a str,
    /// For a type that lacks the name: the reader's default in Avro, or the writer's name in Protobuf.
    pub fallback: Option<&'a str>,
    /// Its position in the reader's Avro schema, or its number in Protobuf.
    pub number: Option<i64>,
}

/// A value of an Avro union, other than null.
#[derive(Debug, Clone)]
pub struct Branch<'a> {
    /// The full and the short name of its type in the writer's schema, and then in the reader's.
    pub names: [&'a str; 4],
    /// Whether JSON wraps the value in the first name.
    pub is_wrapped: bool,
    /// The value.
    pub value: Value<'a>,
}

impl<'a> Value<'a> {
    /// Parses a JSON document.
    pub fn from_json(document: &'a [u8]) -> Result<Value<'a>, Invalid> {
        json::build(json::utf8(document)?, &mut Tree)
    }

    pub(crate) fn or(self, other: Value<'a>) -> Value<'a> {
        Value::Either(Box::new([self, other]))
    }

    /// The value of a floating-point or decimal field, if it is a whole number.
    pub fn to_whole_number(&self) -> Option<i128> {
        match self {
            Value::Float(number) => Value::Double((*number).into()).to_whole_number(),
            Value::Double(number) if number.fract() == 0.0 => format!("{number:.0}").parse().ok(),
            Value::Decimal(digits) => Decimal::parse(digits)?.to_integer(0),
            _ => None,
        }
    }

    /// The string that the encoder of `format` accepts for this number or these bytes.
    pub fn to_text(&self, format: Format) -> Option<String> {
        match (self, format) {
            (Value::Bytes(bytes), Format::Avro) => Some(bytes.iter().copied().map(char::from).collect()),
            (Value::Bytes(bytes), Format::Protobuf) => Some(BASE64_STANDARD.encode(bytes)),
            (Value::Long(_) | Value::Unsigned(_) | Value::Float(_) | Value::Double(_), Format::Protobuf) => {
                self.to_json().ok()
            }
            _ => None,
        }
    }

    /// The value as JSON, in which bytes are arrays.
    pub fn to_json(&self) -> Result<String, Invalid> {
        let mut out = Output::new(TREE_BYTES_MAX);
        out.has_byte_arrays = true;
        self.print(&mut out);
        out.finish()
    }

    pub(crate) fn print(&self, out: &mut Output) {
        match self {
            Value::Null => out.scalar(Scalar::Null),
            Value::Bool(value) => out.scalar(Scalar::Bool(*value)),
            Value::Long(number) => out.scalar(Scalar::Long(*number)),
            Value::Unsigned(number) => out.scalar(Scalar::Unsigned(*number)),
            Value::Float(number) => out.scalar(Scalar::Float(*number)),
            Value::Double(number) => out.scalar(Scalar::Double(*number)),
            Value::Number(text) | Value::Source(text, _) => out.raw(text),
            Value::Decimal(digits) => out.raw(digits),
            Value::Text(text) => out.string(text),
            Value::Bytes(bytes) => out.scalar(Scalar::Bytes(bytes)),
            Value::Symbol(symbol) => out.string(symbol.name),
            Value::Either(forms) => forms[0].print(out),
            Value::Array(items) => {
                out.raw("[");
                for item in items {
                    out.item();
                    item.print(out);
                }
                out.raw("]");
            }
            Value::Map(entries) => print_object(entries.iter().map(|(key, value)| (&**key, value)), out),
            Value::Record(members) => {
                let present = members.iter().filter(|member| member.origin != Origin::Unset);
                print_object(present.map(|member| (&*member.name, &member.value)), out);
            }
            Value::Branch(branch) if branch.is_wrapped => {
                print_object([(branch.names[0], &branch.value)], out)
            }
            Value::Branch(branch) => branch.value.print(out),
        }
    }
}

fn print_object<'a>(members: impl IntoIterator<Item = (&'a str, &'a Value<'a>)>, out: &mut Output) {
    out.raw("{");
    for (name, value) in members {
        out.key(name);
        value.print(out);
    }
    out.raw("}");
}

/// Whether a decimal has the same value after it was converted to a double and printed.
pub fn fits_double(digits: &str) -> bool {
    let compare = || {
        let exact = Decimal::parse(digits)?;
        let printed = Decimal::parse(&format!("{:e}", digits.parse::<f64>().ok()?))?;
        Some(printed.with_scale(exact.scale)?.to_string() == exact.to_string())
    };
    compare().unwrap_or(false)
}

/// Copies text and bytes.
impl From<Scalar<'_>> for Value<'_> {
    fn from(scalar: Scalar<'_>) -> Self {
        match scalar {
            Scalar::Null => Value::Null,
            Scalar::Bool(value) => Value::Bool(value),
            Scalar::Long(number) => Value::Long(number),
            Scalar::Unsigned(number) => Value::Unsigned(number),
            Scalar::Float(number) if number.is_finite() => Value::Float(number),
            Scalar::Float(number) => Scalar::Double(number.into()).into(),
            Scalar::Double(number) if number.is_finite() => Value::Double(number),
            Scalar::Double(number) => {
                Value::Text(number.to_string().replace("inf", "Infinity").into()).or(Value::Double(number))
            }
            Scalar::Text(text) => Value::Text(text.to_owned().into()),
            Scalar::Bytes(bytes) => Value::Bytes(bytes.to_vec().into()),
        }
    }
}

/// Adds the other form to a string that the reader declares as bytes, or to bytes that it declares as a string.
pub(crate) fn text_or_bytes(value: Value<'_>) -> Value<'_> {
    let other = match &value {
        Value::Text(text) => Scalar::Bytes(text.as_bytes()).into(),
        // With null as their other form, bytes that are not UTF-8 cannot be read as any string.
        Value::Bytes(bytes) => str::from_utf8(bytes).map_or(Scalar::Null, Scalar::Text).into(),
        _ => return value,
    };
    value.or(other)
}

struct Tree;

impl<'a> Builder<'a> for Tree {
    type Name = Cow<'a, str>;
    type Value = Value<'a>;

    // Each value has a second one for its source.
    const VALUES_MAX: usize = TREE_BYTES_MAX / (2 * size_of::<Value<'_>>());

    fn name(&mut self, text: Cow<'a, str>) -> Cow<'a, str> {
        text
    }

    fn literal(value: Option<bool>) -> Value<'a> {
        value.map_or(Value::Null, Value::Bool)
    }

    fn number(text: &'a str) -> Value<'a> {
        Value::Number(text)
    }

    fn string(text: Cow<'a, str>) -> Value<'a> {
        Value::Text(text)
    }

    fn array(items: Vec<Value<'a>>) -> Value<'a> {
        Value::Array(items)
    }

    fn object(members: Vec<(Cow<'a, str>, Value<'a>)>) -> Value<'a> {
        Value::Map(members)
    }

    fn with_source(value: Value<'a>, text: &'a str) -> Value<'a> {
        Value::Source(text, Box::new(value))
    }
}
