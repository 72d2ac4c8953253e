//! The logical types that have their own form in JSON.

use super::Encoding;
use crate::json::Json;
use crate::time::{DAY, Temporal};

#[derive(Debug, Clone, Copy)]
pub(super) enum Logical {
    Decimal {
        precision: usize,
        scale: i32,
    },
    /// A count of units, each of this many nanoseconds.
    Temporal(Temporal, i64),
    /// In 16 bytes.
    Uuid,
}

impl Logical {
    /// As Avro specifies, a logical type that does not suit its encoding is ignored.
    pub(super) fn of(schema: &Json<'_>, encoding: &Encoding) -> Option<Logical> {
        let names = [schema.text("logicalType"), schema.text("connect.name")];
        names.into_iter().flatten().find_map(|name| match (name, encoding) {
            ("uuid", Encoding::Fixed(16)) => Some(Logical::Uuid),
            (_, Encoding::Bytes | Encoding::Fixed(_)) => decimal(name, schema),
            (_, Encoding::Int | Encoding::Long) => temporal(name),
            _ => None,
        })
    }
}

pub(super) fn integer(object: &Json<'_>, name: &str) -> Option<i32> {
    object.get(name)?.numeral()?.parse().ok()
}

fn decimal(name: &str, schema: &Json<'_>) -> Option<Logical> {
    let (precision, scale) = match name {
        "decimal" => (integer(schema, "precision")?, integer(schema, "scale").unwrap_or(0)),
        "org.apache.kafka.connect.data.Decimal" => {
            let parameters = schema.get("connect.parameters")?;
            (integer(parameters, "connect.decimal.precision").unwrap_or(64), integer(parameters, "scale")?)
        }
        _ => return None,
    };
    Some(Logical::Decimal { precision: precision.try_into().unwrap_or(0), scale })
}

fn temporal(name: &str) -> Option<Logical> {
    let (kind, unit) = match name {
        "date" | "io.debezium.time.Date" => (Temporal::Date, DAY as i64),
        "time-millis" | "io.debezium.time.Time" => (Temporal::Time, 1_000_000),
        "time-micros" | "io.debezium.time.MicroTime" => (Temporal::Time, 1_000),
        "io.debezium.time.NanoTime" => (Temporal::Time, 1),
        "timestamp-millis" => (Temporal::Timestamp, 1_000_000),
        "timestamp-micros" => (Temporal::Timestamp, 1_000),
        "timestamp-nanos" => (Temporal::Timestamp, 1),
        "local-timestamp-millis" | "io.debezium.time.Timestamp" => (Temporal::LocalTimestamp, 1_000_000),
        "local-timestamp-micros" | "io.debezium.time.MicroTimestamp" => (Temporal::LocalTimestamp, 1_000),
        "local-timestamp-nanos" | "io.debezium.time.NanoTimestamp" => (Temporal::LocalTimestamp, 1),
        _ => return None,
    };
    Some(Logical::Temporal(kind, unit))
}
