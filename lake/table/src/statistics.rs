//! The statistics of a file for its manifest entry, by which readers skip files.

use std::collections::HashMap;

use iceberg::spec::{DataFileBuilder, Datum, PrimitiveType, Schema};
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData};
use parquet::file::statistics::Statistics;

use crate::limits::STATISTICS_COLUMNS_MAX;

/// Adds counts and bounds for the columns outside lists and maps.
///
/// The `iceberg` crate ignores the truncated bounds of a row group, and so computes bounds that exclude rows.
pub(crate) fn describe(file: &mut DataFileBuilder, parquet: &ParquetMetaData, schema: &Schema) {
    let (mut values, mut nulls, mut lower, mut upper) =
        (HashMap::new(), HashMap::new(), HashMap::new(), HashMap::new());
    let columns = parquet.file_metadata().schema_descr().columns().iter().enumerate();
    for (index, column) in
        columns.filter(|(_, column)| column.max_rep_level() == 0).take(STATISTICS_COLUMNS_MAX)
    {
        let id = column.self_type().get_basic_info().id();
        let chunks: Vec<_> = parquet.row_groups().iter().map(|group| group.column(index)).collect();
        values.insert(id, chunks.iter().map(|chunk| chunk.num_values() as u64).sum());
        if let Some(count) = chunks.iter().map(|chunk| null_count(chunk)).sum() {
            nulls.insert(id, count);
        }
        let kind = schema.field_by_id(id).and_then(|field| field.field_type.as_primitive_type());
        let Some(kind) = kind.filter(|kind| has_same_encoding(kind)) else { continue };
        let least = bounds(&chunks, kind, Statistics::min_bytes_opt).reduce(|a, b| if b < a { b } else { a });
        let greatest =
            bounds(&chunks, kind, Statistics::max_bytes_opt).reduce(|a, b| if b > a { b } else { a });
        if let Some((least, greatest)) = least.zip(greatest) {
            lower.insert(id, least);
            upper.insert(id, greatest);
        }
    }
    file.value_counts(values).null_value_counts(nulls).lower_bounds(lower).upper_bounds(upper);
}

fn null_count(chunk: &ColumnChunkMetaData) -> Option<u64> {
    chunk.statistics()?.null_count_opt()
}

/// One bound of each row group that has values; nothing if any of them is unknown.
fn bounds(
    chunks: &[&ColumnChunkMetaData],
    kind: &PrimitiveType,
    bound: fn(&Statistics) -> Option<&[u8]>,
) -> impl Iterator<Item = Datum> {
    let bounds: Option<Vec<Datum>> = chunks
        .iter()
        .filter(|chunk| null_count(chunk) != Some(chunk.num_values() as u64))
        .map(|chunk| {
            Datum::try_from_bytes(bound(chunk.statistics()?)?, kind.clone())
                .ok()
                .filter(|datum| !datum.is_nan())
        })
        .collect();
    bounds.into_iter().flatten()
}

/// Whether Parquet and Iceberg encode the bounds of this type alike, and queries compare its values.
fn has_same_encoding(kind: &PrimitiveType) -> bool {
    use PrimitiveType::{Binary, Decimal, Fixed, Uuid};
    !matches!(kind, Binary | Decimal { .. } | Fixed(_) | Uuid)
}
