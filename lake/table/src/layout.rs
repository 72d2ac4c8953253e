//! How tables are partitioned.

use caudal_lake_decode::field;
use iceberg::spec::{Literal, PartitionSpec, PrimitiveLiteral, Struct, Transform, UnboundPartitionSpec};

use crate::error::Error;
use crate::table::Table;

/// A partition spec of caudal-lake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Layout {
    Unpartitioned,
    /// By the day of the record's timestamp.
    Day,
    /// By the partition of the topic. Other engines then also keep the rows of different owners in separate files.
    Source,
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

    pub(crate) fn value(&self) -> Option<i32> {
        match self.values.fields() {
            [Some(Literal::Primitive(PrimitiveLiteral::Int(value)))] => Some(*value),
            _ => None,
        }
    }
}

impl Layout {
    /// The source column, the name and the transform of the partition field.
    fn field(self) -> Option<(i32, &'static str, Transform)> {
        match self {
            Layout::Unpartitioned => None,
            Layout::Day => Some((field::TIME, "_src_time_day", Transform::Day)),
            Layout::Source => Some((field::PARTITION, "_src_partition", Transform::Identity)),
        }
    }

    pub(crate) fn new_spec(self) -> Result<UnboundPartitionSpec, Error> {
        let Some((source, name, transform)) = self.field() else {
            return Ok(UnboundPartitionSpec::builder().build());
        };
        Ok(UnboundPartitionSpec::builder().add_partition_field(source, name, transform)?.build())
    }

    /// The id of this spec, if the table has it.
    pub(crate) fn find(self, table: &Table) -> Option<i32> {
        let wanted = self.field().map(|(source, _, transform)| (source, transform));
        let matches = |spec: &PartitionSpec| {
            spec.fields().iter().map(|field| (field.source_id, field.transform)).eq(wanted)
        };
        table.metadata().partition_specs_iter().filter(|spec| matches(spec)).map(|spec| spec.spec_id()).min()
    }

    /// The id of this spec. It is added to the table if necessary, without becoming the default.
    pub(crate) async fn ensure(self, table: &mut Table) -> Result<i32, Error> {
        loop {
            if let Some(id) = self.find(table) {
                return Ok(id);
            }
            table.alter(table.next_metadata().add_partition_spec(self.new_spec()?)?).await?;
        }
    }
}
