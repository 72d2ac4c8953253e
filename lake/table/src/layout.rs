//! How tables are partitioned.

mod split;
mod time;

use caudal_lake_decode::SourceColumn;
use iceberg::spec::{
    Literal, PartitionSpec, PrimitiveLiteral, Schema, Struct, TableMetadata, Transform,
    UnboundPartitionField, UnboundPartitionSpec,
};

use crate::error::Error;
use crate::table::Table;
use crate::version::Version;
pub(crate) use split::{Split, SplitWriter};
pub use time::PartitionBy;
use time::Unit;

/// Iceberg numbers partition fields from here.
const FIRST_FIELD_ID: i32 = 1000;

/// The first partition field of an upsert table.
fn source_field(schema: &Schema) -> (i32, Transform) {
    (SourceColumn::Partition.id(schema), Transform::Identity)
}

/// A partition spec of caudal-lake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Layout {
    Unpartitioned,
    /// By the day of the record's timestamp.
    Day,
    /// By the partition of the topic. Other engines then also keep the rows of different owners in separate files.
    Source,
    /// By a column that the user has chosen; in an upsert table, within each partition of the topic.
    Time {
        by_source: bool,
        column: i32,
        unit: Unit,
    },
}

/// One partition of a table.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Partition {
    pub(crate) spec_id: i32,
    pub(crate) values: Struct,
}

impl Partition {
    /// The partition for a day or for a partition of the topic.
    pub(crate) fn new(spec_id: i32, value: Option<i32>) -> Partition {
        Partition { spec_id, values: value.map(|value| Some(Literal::int(value))).into_iter().collect() }
    }

    /// The first value, which in an upsert table is the partition of the topic.
    pub(crate) fn value(&self) -> Option<i32> {
        match self.values.fields() {
            [Some(Literal::Primitive(PrimitiveLiteral::Int(value))), ..] => Some(*value),
            _ => None,
        }
    }
}

impl Layout {
    /// The source column and the transform of each partition field.
    fn fields(self, schema: &Schema) -> Vec<(i32, Transform)> {
        match self {
            Layout::Unpartitioned => Vec::new(),
            Layout::Day => vec![(SourceColumn::Time.id(schema), Transform::Day)],
            Layout::Source => vec![source_field(schema)],
            Layout::Time { by_source: false, column, unit } => vec![(column, unit.transform())],
            Layout::Time { by_source: true, column, unit } => {
                vec![source_field(schema), (column, unit.transform())]
            }
        }
    }

    fn matches(self, spec: &PartitionSpec, schema: &Schema) -> bool {
        spec.fields().iter().map(|field| (field.source_id, field.transform)).eq(self.fields(schema))
    }

    /// The layout for new rows: the table's default spec, if caudal-lake can write it.
    pub(crate) fn of(table: &Table, by_source: bool) -> Layout {
        let spec = table.metadata().default_partition_spec();
        let standard = if by_source { Layout::Source } else { Layout::Day };
        let Some(column) = spec.fields().last().map(|field| field.source_id) else {
            return if by_source { standard } else { Layout::Unpartitioned };
        };
        let mut layouts =
            [standard].into_iter().chain(Unit::ALL.map(|unit| Layout::Time { by_source, column, unit }));
        layouts.find(|layout| layout.matches(spec, table.schema())).unwrap_or(standard)
    }

    /// The column and the unit, if this layout partitions by time.
    fn time(self, schema: &Schema) -> Option<(i32, Unit)> {
        match self {
            Layout::Unpartitioned | Layout::Source => None,
            Layout::Day => Some((SourceColumn::Time.id(schema), Unit::Day)),
            Layout::Time { column, unit, .. } => Some((column, unit)),
        }
    }

    /// The layout for rows whose partitions in this one would be too many.
    fn coarser(self) -> Option<Layout> {
        match self {
            Layout::Unpartitioned | Layout::Source => None,
            Layout::Day => Some(Layout::Unpartitioned),
            Layout::Time { by_source, column, unit } => Some(match unit.coarser() {
                Some(unit) => Layout::Time { by_source, column, unit },
                None if by_source => Layout::Source,
                None => Layout::Unpartitioned,
            }),
        }
    }

    /// The spec for a new table, or for an existing one. Its fields have ids, since a catalog would reuse those of other specs.
    pub(crate) fn new_spec(
        self,
        schema: &Schema,
        table: Option<&TableMetadata>,
    ) -> Result<UnboundPartitionSpec, Error> {
        let mut last_id = table.map_or(FIRST_FIELD_ID - 1, TableMetadata::last_partition_id);
        let fields = self.fields(schema).into_iter().map(|(source_id, transform)| {
            let specs = table.into_iter().flat_map(|table| table.partition_specs_iter());
            let mut known = specs.flat_map(|spec| spec.fields());
            if let Some(known) =
                known.find(|known| (known.source_id, known.transform) == (source_id, transform))
            {
                return known.clone().into_unbound();
            }
            last_id += 1;
            let name = match transform {
                Transform::Identity => "_src_partition".to_owned(),
                Transform::Day if source_id == SourceColumn::Time.id(schema) => "_src_time_day".to_owned(),
                // The usual `COLUMN_day` could collide with a field of a later record, or be invalid in Avro.
                _ => format!("_partition_{transform}_{last_id}"),
            };
            UnboundPartitionField { source_id, field_id: Some(last_id), name, transform }
        });
        Ok(UnboundPartitionSpec::builder().add_partition_fields(fields)?.build())
    }

    /// The id of this spec, if the table has it.
    pub(crate) fn find(self, table: &Table) -> Option<i32> {
        table
            .metadata()
            .partition_specs_iter()
            .filter(|spec| self.matches(spec, table.schema()))
            .map(|spec| spec.spec_id())
            .min()
    }

    /// The id of this spec. It is added to the table if necessary, without becoming the default.
    pub(crate) async fn ensure(self, table: &mut Table) -> Result<i32, Error> {
        loop {
            if let Some(id) = self.find(table) {
                return Ok(id);
            }
            let spec = self.new_spec(table.schema(), Some(table.metadata()))?;
            table.alter(table.next_metadata().add_partition_spec(spec)?).await?;
        }
    }

    /// Makes all writers use this layout for new rows. Existing files keep theirs.
    pub(crate) async fn make_default(self, table: &mut Table) -> Result<(), Error> {
        while !self.matches(table.metadata().default_partition_spec(), table.schema()) {
            let id = self.ensure(table).await?;
            table.alter(table.next_metadata().set_default_partition_spec(id)?).await?;
        }
        Ok(())
    }
}

impl Version {
    /// The fields of the default partition spec, such as `day(_src_time)`.
    pub fn partitioning(&self) -> Vec<String> {
        let fields = self.metadata.default_partition_spec().fields().iter().map(|field| {
            let column =
                self.metadata.current_schema().name_by_field_id(field.source_id).unwrap_or(&field.name);
            match field.transform {
                Transform::Identity => column.to_owned(),
                transform => format!("{transform}({column})"),
            }
        });
        fields.collect()
    }
}
