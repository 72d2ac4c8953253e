//! Converts rows that were written under one schema to a later one. Columns are matched by their field ids.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{Array, ArrayRef, ListArray, MapArray, RecordBatch, StructArray, new_null_array};
use arrow_cast::{CastOptions, cast_with_options};
use arrow_schema::{DataType, Field, Fields, SchemaRef};
use parquet::arrow::PARQUET_FIELD_ID_META_KEY;

use crate::error::Error;

/// For each new field id, the old one whose values it takes.
pub(crate) type Replaced = BTreeMap<i32, i32>;

pub(crate) fn field_id(field: &Field) -> Option<i32> {
    field.metadata().get(PARQUET_FIELD_ID_META_KEY)?.parse().ok()
}

/// The rows with the columns of `schema`. Missing columns are null, and others are dropped.
pub(crate) fn conform(
    batch: &RecordBatch,
    schema: &SchemaRef,
    replaced: &Replaced,
) -> Result<RecordBatch, Error> {
    if batch.schema_ref() == schema {
        return Ok(batch.clone());
    }
    let columns =
        columns(batch.schema_ref().fields(), batch.columns(), batch.num_rows(), schema.fields(), replaced)?;
    Ok(RecordBatch::try_new(schema.clone(), columns)?)
}

fn columns(
    from: &Fields,
    arrays: &[ArrayRef],
    rows: usize,
    to: &Fields,
    replaced: &Replaced,
) -> Result<Vec<ArrayRef>, Error> {
    let by_id: HashMap<i32, &ArrayRef> =
        from.iter().zip(arrays).filter_map(|(field, array)| Some((field_id(field)?, array))).collect();
    let column = |field: &Field| {
        let source = field_id(field)
            .and_then(|id| replaced.get(&id).and_then(|old| by_id.get(old)).or_else(|| by_id.get(&id)));
        source.map_or_else(
            || Ok(new_null_array(field.data_type(), rows)),
            |array| convert(array, field, replaced),
        )
    };
    to.iter().map(|field| column(field)).collect()
}

fn convert(array: &ArrayRef, to: &Field, replaced: &Replaced) -> Result<ArrayRef, Error> {
    Ok(match (array.data_type(), to.data_type()) {
        (from, to) if from == to => array.clone(),
        (DataType::Struct(_), DataType::Struct(fields)) => {
            Arc::new(convert_struct(array.as_struct(), fields, replaced)?)
        }
        (DataType::List(_), DataType::List(element)) => {
            let list = array.as_list::<i32>();
            let values = convert(list.values(), element, replaced)?;
            Arc::new(ListArray::try_new(
                element.clone(),
                list.offsets().clone(),
                values,
                list.nulls().cloned(),
            )?)
        }
        (DataType::Map(..), DataType::Map(entry, sorted)) => {
            let map = array.as_map();
            let entries = convert(&(Arc::new(map.entries().clone()) as ArrayRef), entry, replaced)?;
            let (offsets, nulls) = (map.offsets().clone(), map.nulls().cloned());
            Arc::new(MapArray::try_new(entry.clone(), offsets, entries.as_struct().clone(), nulls, *sorted)?)
        }
        (DataType::Int64, DataType::Float64) if !is_exact(array) => {
            return Err(Error::Inexact { column: to.name().clone(), id: field_id(to).unwrap_or_default() });
        }
        (_, to) => cast_with_options(array, to, &CastOptions { safe: false, ..CastOptions::default() })?,
    })
}

fn convert_struct(array: &StructArray, to: &Fields, replaced: &Replaced) -> Result<StructArray, Error> {
    let columns = columns(array.fields(), array.columns(), array.len(), to, replaced)?;
    Ok(StructArray::try_new_with_length(to.clone(), columns, array.nulls().cloned(), array.len())?)
}

fn is_exact(longs: &ArrayRef) -> bool {
    longs.as_primitive::<Int64Type>().iter().flatten().all(|long| long as f64 as i128 == i128::from(long))
}
