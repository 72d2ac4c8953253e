//! Tests through the public interface, with a table that exists only as a schema.

mod avro;
mod changes;
mod evolution;
mod json;
mod keys;
mod lossless;
mod mock;
mod names;
mod protobuf;
mod registry;
mod types;

use arrow_array::cast::AsArray;
use arrow_array::{Array, RecordBatch};
use arrow_cast::display::array_value_to_string;
use bytes::Bytes;
use caudal_client::Record;
use iceberg::spec::{NestedField, PrimitiveType, Schema, Type};
use proptest::test_runner::{Config, RngSeed};
use serde_json::{Value, json};

use crate::*;

fn seeded(cases: u32) -> Config {
    Config { cases, rng_seed: RngSeed::Fixed(32), failure_persistence: None, ..Config::default() }
}

fn with_key(key: impl AsRef<[u8]>, mut record: Record) -> Record {
    record.key = Some(Bytes::copy_from_slice(key.as_ref()));
    record
}

fn record(value: impl AsRef<[u8]>) -> Record {
    let mut record = Record::default();
    record.topic = "sales".into();
    record.value = Some(Bytes::copy_from_slice(value.as_ref()));
    record
}

struct Table {
    decoder: Decoder,
    schema: Schema,
    may_rewrite: bool,
}

/// The result of one chunk.
struct Loaded {
    parsed: Parsed,
    rewrite: Option<Rewrite>,
    rows: Rows,
    /// The fields that are only in `_rest`, once for each row.
    unfit: Vec<String>,
    /// Every row with all its columns.
    cells: Vec<Value>,
}

impl Table {
    fn new(options: DecodeOptions) -> Table {
        Table { decoder: Decoder::new(options), schema: initial_schema(), may_rewrite: true }
    }

    fn declaring(columns: &[&str]) -> Table {
        let columns = columns.iter().map(|column| column.parse().unwrap()).collect();
        Table::new(DecodeOptions { columns, ..DecodeOptions::default() })
    }

    fn load<T: AsRef<[u8]>>(&mut self, values: &[T]) -> Loaded {
        self.load_records(&values.iter().map(record).collect::<Vec<_>>())
    }

    fn load_records(&mut self, records: &[Record]) -> Loaded {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let parsed = runtime.block_on(self.decoder.parse(records));
        let rewrite =
            self.evolve(&parsed, Evidence::Declarations).or(self.evolve(&parsed, Evidence::Schemas));
        let needs_columns = parsed.to_batch(&self.schema).unwrap().needs_columns;
        let rewrite = needs_columns.then(|| self.evolve(&parsed, Evidence::Values)).flatten().or(rewrite);
        let rows = parsed.to_batch(&self.schema).unwrap();
        let mut unfit = Vec::new();
        find_unfit(&rows.batch, &self.schema, |fields| unfit.extend(fields)).unwrap();
        assert!(rows.has_unfit || unfit.is_empty(), "{unfit:?} would not be counted");
        Loaded { parsed, rewrite, cells: self.cells(&rows.batch), rows, unfit }
    }

    fn evolve(&mut self, parsed: &Parsed, evidence: Evidence) -> Option<Rewrite> {
        let constraints = Constraints { may_rewrite: self.may_rewrite, ..Constraints::default() };
        let evolution = parsed.evolve(evidence, &self.schema, &constraints)?;
        // The schema must survive the metadata file.
        self.schema = serde_json::from_value(json!(evolution.schema)).unwrap();
        self.check_mapping();
        assert_eq!(evolution.last_column_id, self.schema.highest_field_id());
        assert!(self.may_rewrite || evolution.rewrite.is_none());
        assert!(
            parsed.evolve(evidence, &self.schema, &constraints).is_none(),
            "{} is not final",
            self.columns()
        );
        evolution.rewrite
    }

    /// The mapping must restore what a description of every column has erased.
    fn check_mapping(&self) {
        let describe = |column: &mut NestedField| column.doc = Some("A description".to_owned());
        let described = mapping::edited(&self.schema, &describe).unwrap();
        let recorded: Mapping = serde_json::from_value(json!(Mapping::of(&self.schema))).unwrap();
        assert_eq!(recorded.apply(&[], &described).unwrap(), self.schema);
        assert_eq!(with_comments_of(&self.schema, &described).unwrap(), described);
        assert_eq!(Mapping::default().apply(&[], &self.schema).unwrap(), self.schema);
    }

    fn cells(&self, batch: &RecordBatch) -> Vec<Value> {
        let columns = || self.schema.as_struct().fields().iter();
        let row = |row| {
            columns().map(|of| (of.name.clone(), cell(&batch[&of.name], row, &of.field_type))).collect()
        };
        (0..batch.num_rows()).map(row).collect()
    }

    /// The payload columns, in the syntax of `--column`.
    fn columns(&self) -> String {
        let payload =
            self.schema.as_struct().fields().iter().filter(|column| !source::is_source_column(column));
        payload.map(|column| describe(column)).collect::<Vec<_>>().join(" ")
    }
}

impl Loaded {
    /// The rows without their source columns and their top-level nulls.
    fn payload(&self) -> Value {
        let is_source = |name: &str| initial_schema().field_by_name(name).is_some() && name != "_rest";
        let mut rows = self.cells.clone();
        for row in &mut rows {
            row.as_object_mut().unwrap().retain(|name, value| !value.is_null() && !is_source(name));
        }
        rows.into()
    }

    /// Asserts that there is one dead letter for each part of a reason.
    #[track_caller]
    fn assert_reasons(&self, expected: &[&str]) {
        let reasons: Vec<_> = self.parsed.dead_letters.iter().map(|letter| &letter.reason).collect();
        let is_match = reasons.iter().zip(expected).all(|(reason, part)| reason.contains(part));
        assert!(is_match && reasons.len() == expected.len(), "{reasons:#?}");
    }
}

fn describe(column: &NestedField) -> String {
    fn of(column: &Type) -> String {
        match column {
            Type::Struct(fields) => {
                format!(
                    "struct<{}>",
                    fields.fields().iter().map(|field| describe(field)).collect::<Vec<_>>().join(" ")
                )
            }
            Type::List(list) => format!("list<{}>", of(&list.element_field.field_type)),
            Type::Map(map) => format!("map<string,{}>", of(&map.value_field.field_type)),
            other => other.to_string().replace(' ', ""),
        }
    }
    format!("{}={}", column.name, of(&column.field_type))
}

/// A cell as Arrow displays it. Booleans and finite numbers, other than decimals, are not strings.
fn cell(array: &dyn Array, row: usize, column: &Type) -> Value {
    use PrimitiveType::{Boolean, Double, Float, Int, Long};
    if array.is_null(row) {
        return Value::Null;
    }
    match column {
        Type::Struct(fields) => {
            let columns = fields.fields().iter().zip(array.as_struct().columns());
            columns.map(|(field, array)| (field.name.clone(), cell(array, row, &field.field_type))).collect()
        }
        Type::List(list) => {
            let elements = array.as_list::<i32>().value(row);
            (0..elements.len()).map(|at| cell(&elements, at, &list.element_field.field_type)).collect()
        }
        Type::Map(map) => {
            let entries = array.as_map().value(row);
            let key = |at| entries.column(0).as_string::<i32>().value(at);
            (0..entries.len())
                .map(|at| json!([key(at), cell(entries.column(1), at, &map.value_field.field_type)]))
                .collect()
        }
        _ => {
            let text = array_value_to_string(array, row).unwrap();
            match column.as_primitive_type() {
                Some(Float | Double)
                    if let Ok(number) = text.parse::<f64>()
                        && number.is_finite() =>
                {
                    json!(number)
                }
                Some(Boolean | Int | Long) => text.parse().unwrap(),
                _ => text.into(),
            }
        }
    }
}
