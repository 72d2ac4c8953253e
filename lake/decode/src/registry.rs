//! Fetches and compiles the schemas of a Confluent-compatible registry.

mod frame;
mod http;

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

use crate::avro::{Avro, AvroError};
use crate::json::JsonParser;
use crate::limits::{PROBLEM_CHARS_MAX, SCHEMA_BYTES_MAX, SCHEMA_REFERENCES_MAX, SCHEMAS_CACHED_MAX};
use crate::protobuf::{ProtoError, Protobuf};
use crate::shape::Decoded;
use crate::undecodable::Undecodable;
pub(crate) use frame::{Frame, SchemaId};
use http::{Document, Endpoint, Lookup};

/// A schema registry. Clones share their connections and their cache.
#[derive(Clone)]
pub struct Registry {
    endpoint: Arc<Endpoint>,
    cache: Arc<Mutex<HashMap<SchemaId, Arc<WriterSchema>>>>,
    /// Receives the reason when a request keeps failing.
    pub(crate) outage: watch::Sender<Option<String>>,
}

/// Why a registry cannot be used. The messages omit the URL, which can contain a password.
#[derive(Debug, thiserror::Error)]
pub enum RegistryError {
    /// The URL is invalid.
    #[error("the URL of the registry must have the form http[s]://[USER:PASSWORD@]HOST[:PORT][/PATH]")]
    Url,
    /// The HTTP client cannot be created, usually because the system has no CA certificates.
    #[error("cannot create a client for the registry: {0}")]
    Client(String),
}

/// The schema with which a record was written.
#[derive(Debug)]
pub(crate) enum WriterSchema {
    Avro(Avro),
    Protobuf(Protobuf),
    /// The types are inferred from the values, as for JSON without a schema.
    Json,
}

impl WriterSchema {
    pub(crate) fn decode(&self, frame: &Frame, json: &mut JsonParser) -> Result<Decoded, Undecodable> {
        match self {
            WriterSchema::Avro(avro) => avro.decode(frame.payload),
            WriterSchema::Protobuf(protobuf) => protobuf.decode(frame.message_indexes, frame.payload),
            WriterSchema::Json => Ok(Decoded { value: Some(json.parse(frame.payload)?), shape: None }),
        }
    }
}

/// Why a registered schema cannot be used.
#[derive(Debug, thiserror::Error)]
enum Unusable {
    #[error("it is larger than {SCHEMA_BYTES_MAX} bytes")]
    TooLarge,
    #[error("it refers to more than {SCHEMA_REFERENCES_MAX} other schemas")]
    TooManyReferences,
    #[error("it refers to version {version} of the subject {subject:?}, which the registry does not have")]
    MissingReference { subject: String, version: i32 },
    #[error("its type {0:?} is not supported")]
    Type(String),
    #[error(transparent)]
    Avro(#[from] AvroError),
    #[error(transparent)]
    Protobuf(#[from] ProtoError),
}

impl Registry {
    /// Creates a client, without connecting. A user and a password in the URL are sent with basic authentication.
    ///
    /// # Errors
    /// See [`RegistryError`].
    pub fn new(url: &str) -> Result<Registry, RegistryError> {
        Ok(Registry {
            endpoint: Arc::new(Endpoint::new(url)?),
            cache: Arc::default(),
            outage: watch::Sender::new(None),
        })
    }

    /// Waits for as long as the registry is unavailable.
    pub(crate) async fn schema(&self, id: SchemaId) -> Result<Arc<WriterSchema>, Undecodable> {
        if let Some(schema) = self.cache().get(&id) {
            return Ok(schema.clone());
        }
        let lookup = match id {
            SchemaId::Number(..0) => Lookup::NotFound,
            SchemaId::Number(number) => self.lookup(&["schemas", "ids", &number.to_string()]).await,
            SchemaId::Guid(guid) => self.lookup(&["schemas", "guids", &guid.to_string()]).await,
        };
        let compiled = match lookup {
            Lookup::Found(document) => self.compile(document).await,
            Lookup::TooLarge => Err(Unusable::TooLarge),
            Lookup::NotFound => return Err(Undecodable::UnknownSchema(id)),
        };
        let schema = Arc::new(compiled.map_err(|error| Undecodable::InvalidSchema {
            id,
            problem: error.to_string().chars().take(PROBLEM_CHARS_MAX).collect(),
        })?);
        let mut cache = self.cache();
        if cache.len() == SCHEMAS_CACHED_MAX {
            cache.clear();
        }
        cache.insert(id, schema.clone());
        Ok(schema)
    }

    async fn lookup(&self, path: &[&str]) -> Lookup {
        self.endpoint.lookup(path, &self.outage).await
    }

    fn cache(&self) -> MutexGuard<'_, HashMap<SchemaId, Arc<WriterSchema>>> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn compile(&self, mut document: Document) -> Result<WriterSchema, Unusable> {
        match document.schema_type.take().as_deref().unwrap_or("AVRO") {
            "AVRO" => {
                let (text, references) = self.with_references(document).await?;
                Ok(WriterSchema::Avro(Avro::compile(
                    &text,
                    references.iter().map(|(_, text)| text.as_str()),
                )?))
            }
            "PROTOBUF" => {
                let (text, references) = self.with_references(document).await?;
                Ok(WriterSchema::Protobuf(Protobuf::compile(&text, references)?))
            }
            "JSON" => Ok(WriterSchema::Json),
            other => Err(Unusable::Type(other.to_owned())),
        }
    }

    /// The text of a schema, and the names and texts of all that it refers to. Each of those follows its own references.
    async fn with_references(&self, root: Document) -> Result<(String, Vec<(String, String)>), Unusable> {
        let (mut seen, mut resolved) = (HashSet::new(), Vec::new());
        let mut path = Vec::new();
        let (mut name, mut document) = (String::new(), root);
        loop {
            let Some(reference) = document.references.as_mut().and_then(Vec::pop) else {
                let Some(parent) = path.pop() else { return Ok((document.schema, resolved)) };
                resolved.push((name, document.schema));
                (name, document) = parent;
                continue;
            };
            if !seen.insert(reference.name.clone()) {
                continue;
            }
            if seen.len() > SCHEMA_REFERENCES_MAX {
                return Err(Unusable::TooManyReferences);
            }
            let (subject, version) = (reference.subject, reference.version);
            path.push((name, document));
            name = reference.name;
            document = match self.lookup(&["subjects", &subject, "versions", &version.to_string()]).await {
                Lookup::Found(document) => document,
                Lookup::TooLarge => return Err(Unusable::TooLarge),
                Lookup::NotFound => return Err(Unusable::MissingReference { subject, version }),
            };
        }
    }
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Registry").field(&self.endpoint.address()).finish()
    }
}
