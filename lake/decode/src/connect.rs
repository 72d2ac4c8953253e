//! Kafka Connect's `{"schema": …, "payload": …}` envelope, and the logical types of Connect and Debezium.

use std::sync::Arc;

use iceberg::spec::PrimitiveType;

use crate::names::Name;
use crate::number::PRECISION_MAX;
use crate::shape::{Decoded, Shape};
use crate::time::{DAY, MICROSECOND, MILLISECOND, NANOSECOND, TimeKind};
use crate::value::Value;

/// Opens envelopes. It remembers the last schema, which the next record almost always repeats.
#[derive(Debug, Default)]
pub(crate) struct Envelopes {
    last: Option<(Value, Shape)>,
}

impl Envelopes {
    /// The payload of an envelope. Any other document is returned as it is.
    pub(crate) fn open(&mut self, document: Value) -> Decoded {
        let has_both = matches!(&document, Value::Object(members) if matches!(&members[..], [(a, _), (b, _)]
            if matches!((&*a.text, &*b.text), ("schema", "payload") | ("payload", "schema"))));
        let shape = match has_both.then(|| document.get("schema").map(|schema| self.shape(schema))) {
            None | Some(Some(None)) => return Decoded { value: Some(document), shape: None },
            Some(shape) => shape.flatten(),
        };
        let mut value = document.into_member("payload");
        if let Some((shape, value)) = shape.as_ref().zip(value.as_mut()) {
            shape.convert(value);
        }
        Decoded { value, shape }
    }

    fn shape(&mut self, schema: &Value) -> Option<Shape> {
        if self.last.as_ref().is_none_or(|(last, _)| last != schema) {
            // Connect always writes `optional`. Without it, this is some other document with a field `schema`.
            schema.get("optional")?;
            self.last = Some((schema.clone(), compile(schema)?));
        }
        self.last.as_ref().map(|(_, shape)| shape.clone())
    }
}

fn compile(schema: &Value) -> Option<Shape> {
    if let Some(shape) = schema.text("name").and_then(|name| logical_type(name, schema.get("parameters"))) {
        return Some(shape);
    }
    Some(Shape::Primitive(match schema.text("type")? {
        "boolean" => PrimitiveType::Boolean,
        "int8" | "int16" | "int32" => PrimitiveType::Int,
        "int64" => PrimitiveType::Long,
        "float" => PrimitiveType::Float,
        "double" => PrimitiveType::Double,
        "string" => PrimitiveType::String,
        "bytes" => PrimitiveType::Binary,
        "array" => return Some(Shape::List(Arc::new(compile(schema.get("items")?)?))),
        "map" if schema.get("keys")?.text("type")? == "string" => {
            return Some(Shape::Map(Arc::new(compile(schema.get("values")?)?)));
        }
        // With other keys, Connect writes a list of pairs.
        "map" => return Some(Shape::Json),
        "struct" => {
            let Value::List(fields) = schema.get("fields")? else { return None };
            let fields =
                fields.iter().map(|field| Some((Name::plain(field.text("field")?), compile(field)?)));
            return fields.collect::<Option<_>>().map(Shape::of_fields);
        }
        _ => return None,
    }))
}

/// The shape of a named Connect schema, if the name changes its meaning. Avro schemas carry these names too.
pub(crate) fn logical_type(name: &str, parameters: Option<&Value>) -> Option<Shape> {
    let (kind, unit) = match name {
        "org.apache.kafka.connect.data.Decimal" => {
            let precision = parameters?.integer("connect.decimal.precision").unwrap_or(PRECISION_MAX as i32);
            return Some(Shape::Decimal { precision, scale: parameters?.integer("scale")? });
        }
        "io.debezium.data.VariableScaleDecimal" => return Some(Shape::VariableDecimal),
        "io.debezium.time.ZonedTimestamp" => return Some(Shape::Primitive(PrimitiveType::Timestamptz)),
        "org.apache.kafka.connect.data.Date" | "io.debezium.time.Date" => (TimeKind::Date, DAY),
        "org.apache.kafka.connect.data.Time" | "io.debezium.time.Time" => (TimeKind::Time, MILLISECOND),
        "io.debezium.time.MicroTime" => (TimeKind::Time, MICROSECOND),
        "io.debezium.time.NanoTime" => (TimeKind::Time, NANOSECOND),
        "org.apache.kafka.connect.data.Timestamp" => (TimeKind::Timestamptz, MILLISECOND),
        "io.debezium.time.Timestamp" => (TimeKind::Timestamp, MILLISECOND),
        "io.debezium.time.MicroTimestamp" => (TimeKind::Timestamp, MICROSECOND),
        "io.debezium.time.NanoTimestamp" => (TimeKind::Timestamp, NANOSECOND),
        _ => return None,
    };
    Some(Shape::Temporal(kind, unit))
}
