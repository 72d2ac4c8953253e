//! Stores which field each column holds, so that this survives renames and new comments.

use std::collections::HashMap;
use std::sync::Arc;

use caudal_lake_decode::{Mapping, lowercased, with_comments_of};
use iceberg::spec::{Schema, SchemaRef, TableMetadataBuilder};

use crate::error::Error;
use crate::table::Table;
use crate::version::Version;

/// The [`Mapping`], as JSON.
pub(crate) const COLUMNS: &str = "caudal.columns";
/// Whether all writers name new columns in lower case.
const LOWERCASE: &str = "caudal.lowercase-names";

impl Version {
    /// The current schema in the form that the decoder needs: its comments name each column's field and declared type.
    ///
    /// # Errors
    /// [`Error::Damaged`].
    pub fn mapped_schema(&self) -> Result<SchemaRef, Error> {
        let current = self.metadata.current_schema();
        if self.topic().is_none() {
            return Ok(current.clone());
        }
        let mut earlier: Vec<&Schema> = self.metadata.schemas_iter().map(AsRef::as_ref).collect();
        // A schema that becomes current again keeps its id. The higher ones are then changes that have been undone.
        earlier.retain(|schema| schema.schema_id() < current.schema_id());
        earlier.sort_by_key(|schema| schema.schema_id());
        Ok(Arc::new(self.property::<Mapping>(COLUMNS)?.apply(&earlier, current)?))
    }
}

impl Table {
    /// Renames the columns to lower case, and makes all writers do so for new ones.
    pub(crate) async fn use_lowercase_names(&mut self) -> Result<(), Error> {
        loop {
            let schema = lowercased(self.schema())?;
            if schema == **self.schema() && self.version.property(LOWERCASE)? {
                return Ok(());
            }
            let property = HashMap::from([(LOWERCASE.to_owned(), true.to_string())]);
            if self.alter(self.next_metadata_with(&schema)?.set_properties(property)?).await? {
                return Ok(());
            }
        }
    }

    /// A new mapped schema with the names that the table requires.
    pub(crate) fn named(&self, mapped: Schema) -> Result<Schema, Error> {
        Ok(if self.version.property(LOWERCASE)? { lowercased(&mapped)? } else { mapped })
    }

    /// The property for a mapped schema, if the table needs one.
    pub(crate) fn columns_property(&self, mapped: &Schema) -> Option<(String, String)> {
        self.version.topic()?;
        let mapping = Some(Mapping::of(mapped)).filter(|mapping| !mapping.is_empty())?;
        Some((COLUMNS.to_owned(), serde_json::json!(mapping).to_string()))
    }

    /// A mapped schema as the metadata is going to have it.
    pub(crate) fn stored_schema(&self, mapped: &Schema) -> Result<Schema, Error> {
        Ok(with_comments_of(mapped, self.metadata().current_schema())?)
    }

    /// Begins the metadata of the next version, with another mapped schema.
    pub(crate) fn next_metadata_with(&self, mapped: &Schema) -> Result<TableMetadataBuilder, Error> {
        let metadata =
            self.next_metadata().set_properties(HashMap::from_iter(self.columns_property(mapped)))?;
        let stored = self.stored_schema(mapped)?;
        if stored.as_struct() == self.metadata().current_schema().as_struct() {
            return Ok(metadata);
        }
        Ok(metadata.add_current_schema(stored)?)
    }
}
