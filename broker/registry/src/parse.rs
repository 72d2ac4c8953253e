//! Resolves references, and parses schemas on demand.

use std::sync::Arc;

use caudal_broker_base::refusal::RegistryRefusal;
use caudal_proto::v1;
use caudal_schema::limits::{REFERENCES_MAX, SCHEMA_BYTES_MAX, SOURCES_BYTES_MAX};
use caudal_schema::{Format, Reference, Schema, SchemaError};

use crate::cache::{Parsed, Use};
use crate::limits::{METADATA_BYTES_MAX, SUBJECT_BYTES_MAX};
use crate::state::{Guid, State, Stored, digest_of};
use crate::view::shown;

/// The digests that a definition has with its text in each form.
#[derive(Clone, Copy)]
pub(crate) struct Digests {
    canonical: Guid,
    normalized: Guid,
    /// `None` if its message indexes count the entries of maps.
    pub(crate) skipping: Option<Guid>,
}

pub(crate) fn invalid(why: impl ToString) -> RegistryRefusal {
    RegistryRefusal::InvalidSchema { why: why.to_string() }
}

fn format_of(definition: &v1::SchemaDefinition) -> Result<Format, RegistryRefusal> {
    let name = &definition.format;
    let format = if name.is_empty() { Some(Format::Avro) } else { Format::from_name(name) };
    format.ok_or_else(|| {
        invalid(format!("invalid schema type {:?}: expected AVRO, PROTOBUF or JSON", shown(name)))
    })
}

/// Checks the sizes of a definition, and gives its format and metadata their stored form.
pub(crate) fn checked(
    definition: Option<&v1::SchemaDefinition>,
) -> Result<v1::SchemaDefinition, RegistryRefusal> {
    let definition =
        definition.filter(|it| !it.text.is_empty()).ok_or_else(|| invalid("the schema is empty"))?;
    if definition.text.len() > SCHEMA_BYTES_MAX {
        return Err(invalid(SchemaError::TooLarge));
    }
    if definition.references.len() > REFERENCES_MAX {
        return Err(invalid(SchemaError::TooManyReferences));
    }
    if definition.references.iter().any(|it| it.name.len().max(it.subject.len()) > SUBJECT_BYTES_MAX) {
        return Err(invalid(format!(
            "the name or subject of a reference is longer than {SUBJECT_BYTES_MAX} bytes"
        )));
    }
    let (format, metadata) = (format_of(definition)?.name().to_owned(), metadata(&definition.metadata)?);
    Ok(v1::SchemaDefinition { format, metadata, ..definition.clone() })
}

/// Clients differ in the order of members, and in whether they send empty ones.
fn metadata(text: &str) -> Result<String, RegistryRefusal> {
    use serde_json::{Map, Value};
    if text.is_empty() {
        return Ok(String::new());
    }
    let object =
        Some(text).filter(|it| it.len() <= METADATA_BYTES_MAX).and_then(|it| serde_json::from_str(it).ok());
    let mut object: Map<String, Value> = object.ok_or_else(|| {
        invalid(format!("the metadata must be a JSON object of at most {METADATA_BYTES_MAX} bytes"))
    })?;
    object.retain(|_, it| {
        !(it.is_null()
            || it.as_array().is_some_and(Vec::is_empty)
            || it.as_object().is_some_and(Map::is_empty))
    });
    Ok(if object.is_empty() { String::new() } else { Value::Object(object).to_string() })
}

/// A definition with the canonical or the normalized text of its schema.
pub(crate) fn in_form(
    definition: &v1::SchemaDefinition,
    schema: &Schema,
    normalize: bool,
) -> v1::SchemaDefinition {
    let text = if normalize { schema.normalized() } else { schema.canonical() };
    let mut definition = v1::SchemaDefinition { text, ..definition.clone() };
    if normalize {
        definition.references.sort_by(|a, b| a.name.cmp(&b.name));
    }
    definition
}

/// A normalized definition whose message indexes skip the entries of maps.
pub(crate) fn in_skipping_form(definition: &v1::SchemaDefinition, schema: &Schema) -> v1::SchemaDefinition {
    let normalized = in_form(definition, schema, true);
    match schema.map_forms() {
        Some(forms) => v1::SchemaDefinition { text: forms.skipping.clone(), ..normalized },
        None => normalized,
    }
}

impl State {
    /// Direct and indirect references, each after those that it uses. The first reference of each name counts.
    pub(crate) fn dependencies<'a>(
        &'a self,
        definition: &'a v1::SchemaDefinition,
    ) -> Result<Vec<Reference<'a>>, RegistryRefusal> {
        let mut found = Vec::new();
        self.visit(definition, &mut Vec::new(), &mut found)?;
        match found.iter().map(|it| it.text.len()).sum::<usize>() > SOURCES_BYTES_MAX {
            true => Err(invalid(SchemaError::ReferencesTooLarge)),
            false => Ok(found),
        }
    }

    fn visit<'a>(
        &'a self,
        definition: &'a v1::SchemaDefinition,
        seen: &mut Vec<&'a str>,
        found: &mut Vec<Reference<'a>>,
    ) -> Result<(), RegistryRefusal> {
        for v1::SchemaReference { name, subject, version } in &definition.references {
            if seen.contains(&name.as_str()) {
                continue;
            }
            seen.push(name);
            if seen.len() > REFERENCES_MAX {
                return Err(invalid(SchemaError::TooManyReferences));
            }
            let Some(stored) = self.version(subject, *version).and_then(|it| self.schemas.get(&it.id)) else {
                let why = format!(
                    "a schema refers to version {version} of subject {:?}, which is missing",
                    shown(subject)
                );
                return Err(if self.is_following() {
                    RegistryRefusal::Unavailable { why }
                } else {
                    invalid(why)
                });
            };
            self.visit(&stored.definition, seen, found)?;
            found.push(Reference { name, text: &stored.definition.text });
        }
        Ok(())
    }

    pub(crate) fn parse(&self, definition: &v1::SchemaDefinition) -> Result<Schema, RegistryRefusal> {
        Schema::parse(format_of(definition)?, &definition.text, &self.dependencies(definition)?)
            .map_err(invalid)
    }

    /// Parses a schema unless it is cached. Not for a shard's thread.
    ///
    /// # Errors
    /// The id is unknown, or an import has brought a schema that this release cannot parse.
    pub fn parsed(&self, id: i32) -> Result<Arc<Schema>, RegistryRefusal> {
        self.parsed_for(id, Use::Repeated)
    }

    pub(crate) fn parsed_for(&self, id: i32, usage: Use) -> Parsed {
        let definition = &self.stored(id)?.definition;
        if let Some(parsed) = self.cache.get(id, usage) {
            return parsed;
        }
        // A missing reference may still be imported, so that failure is not cached.
        self.dependencies(definition)?;
        let parsed =
            self.parse(definition).map(Arc::new).map_err(|why| invalid(format!("schema {id}: {why}")));
        self.cache.insert(id, parsed.clone(), usage);
        parsed
    }

    pub fn cached(&self, id: i32) -> Option<Arc<Schema>> {
        self.cache.get(id, Use::Repeated)?.ok()
    }

    /// The digest that a stored schema would get if it were registered now.
    pub(crate) fn digest_in_form(&self, stored: &Stored, normalize: bool) -> Option<Guid> {
        if !normalize && !stored.is_imported {
            return Some(stored.digest);
        }
        self.digests(stored).map(|digests| if normalize { digests.normalized } else { digests.canonical })
    }

    pub(crate) fn digests(&self, stored: &Stored) -> Option<Digests> {
        if let Some(digests) = stored.parsed_digests.get() {
            return Some(*digests);
        }
        let schema = self.parsed_for(stored.id, Use::Once).ok()?;
        let [canonical, normalized] =
            [false, true].map(|it| digest_of(&in_form(&stored.definition, &schema, it)));
        let skipping = match schema.map_forms() {
            Some(forms) if forms.counts_entries => None,
            _ => Some(digest_of(&in_skipping_form(&stored.definition, &schema))),
        };
        Some(*stored.parsed_digests.get_or_init(|| Digests { canonical, normalized, skipping }))
    }
}
