//! Fetches and compiles the schemas of the cluster's registry, or of a Confluent-compatible one.

mod cluster;
mod http;
mod retries;

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use caudal_client::Client;
use caudal_schema::{Payload, Reference, SchemaError, SchemaId};
use uuid::Uuid;

use crate::avro::Avro;
use crate::json::JsonParser;
use crate::limits::{PROBLEM_CHARS_MAX, SCHEMA_BYTES_MAX, SCHEMA_REFERENCES_MAX, SCHEMAS_CACHED_MAX};
use crate::protobuf::Protobuf;
use crate::shape::Decoded;
use crate::undecodable::Undecodable;
pub(crate) use cluster::{Binding, Part, TopicSubjects};
use http::{Document, Endpoint, Lookup};
use retries::Outage;

/// A schema registry. Clones share their connections and their cache.
#[derive(Clone)]
pub struct Registry {
    source: Arc<Source>,
    cache: Arc<Mutex<HashMap<SchemaId, Arc<WriterSchema>>>>,
    pub(crate) outage: Outage,
}

enum Source {
    Http(Endpoint),
    Cluster(Client),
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
    fn compile(format: &str, text: &str, references: &[(String, String)]) -> Result<WriterSchema, Unusable> {
        let references: Vec<_> = references.iter().map(|(name, text)| Reference { name, text }).collect();
        match format {
            "AVRO" => Ok(WriterSchema::Avro(Avro::compile(text, &references)?)),
            "PROTOBUF" => Ok(WriterSchema::Protobuf(Protobuf::compile(text, &references)?)),
            "JSON" => Ok(WriterSchema::Json),
            other => Err(Unusable::Type(other.to_owned())),
        }
    }

    /// Stricter than decoding, which keeps whatever it can read.
    pub(crate) fn validate(&self, payload: Payload) -> Result<(), Undecodable> {
        match self {
            WriterSchema::Avro(avro) => avro.validate(payload.bytes),
            WriterSchema::Protobuf(protobuf) => protobuf.validate(payload),
            WriterSchema::Json => Ok(()),
        }
    }

    pub(crate) fn decode(&self, payload: Payload, json: &mut JsonParser) -> Result<Decoded, Undecodable> {
        match self {
            WriterSchema::Avro(avro) => avro.decode(payload.bytes),
            WriterSchema::Protobuf(protobuf) => protobuf.decode(payload),
            WriterSchema::Json => Ok(Decoded { value: Some(json.parse(payload.bytes)?), shape: None }),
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
    Invalid(#[from] SchemaError),
}

impl Registry {
    /// Creates a client, without connecting. A user and a password in the URL are sent with basic authentication.
    ///
    /// # Errors
    /// See [`RegistryError`].
    pub fn new(url: &str) -> Result<Registry, RegistryError> {
        Ok(Registry::of(Source::Http(Endpoint::new(url)?)))
    }

    fn of(source: Source) -> Registry {
        Registry { source: Arc::new(source), cache: Arc::default(), outage: Outage::new(None) }
    }

    /// Waits for as long as the registry is unavailable.
    pub(crate) async fn schema(&self, id: SchemaId) -> Result<Arc<WriterSchema>, Undecodable> {
        if let Some(schema) = self.cache().get(&id) {
            return Ok(schema.clone());
        }
        let compiled = match (&*self.source, id) {
            (_, SchemaId::Number(..0)) => None,
            (Source::Http(endpoint), _) => self.download(endpoint, id).await,
            (Source::Cluster(client), _) => cluster::lookup(client, id, &self.outage).await.map(|found| {
                let definition = &found.schema.definition;
                WriterSchema::compile(&definition.format, &definition.text, &found.dependencies)
            }),
        };
        let compiled = compiled.ok_or(Undecodable::UnknownSchema(id))?;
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

    fn cache(&self) -> MutexGuard<'_, HashMap<SchemaId, Arc<WriterSchema>>> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn download(&self, endpoint: &Endpoint, id: SchemaId) -> Option<Result<WriterSchema, Unusable>> {
        let (kind, id) = match id {
            SchemaId::Number(number) => ("ids", number.to_string()),
            SchemaId::Guid(guid) => ("guids", Uuid::from_bytes(guid).to_string()),
        };
        let mut document = match endpoint.lookup(&["schemas", kind, &id], &self.outage).await {
            Lookup::Found(document) => document,
            Lookup::TooLarge => return Some(Err(Unusable::TooLarge)),
            Lookup::NotFound => return None,
        };
        let format = document.schema_type.take().unwrap_or_else(|| "AVRO".to_owned());
        if format == "JSON" {
            return Some(Ok(WriterSchema::Json));
        }
        let resolved = self.with_references(endpoint, document).await;
        Some(resolved.and_then(|(text, references)| WriterSchema::compile(&format, &text, &references)))
    }

    /// The text of a schema, and the names and texts of all that it refers to. Each of those follows its own references.
    async fn with_references(
        &self,
        endpoint: &Endpoint,
        root: Document,
    ) -> Result<(String, Vec<(String, String)>), Unusable> {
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
            let resource = ["subjects", &subject, "versions", &version.to_string()];
            document = match endpoint.lookup(&resource, &self.outage).await {
                Lookup::Found(document) => document,
                Lookup::TooLarge => return Err(Unusable::TooLarge),
                Lookup::NotFound => return Err(Unusable::MissingReference { subject, version }),
            };
        }
    }
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.source {
            Source::Http(endpoint) => f.debug_tuple("Registry").field(&endpoint.address()).finish(),
            Source::Cluster(_) => f.write_str("Registry"),
        }
    }
}
