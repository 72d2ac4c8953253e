//! Schemas, subjects and their settings. Formats, levels and modes have the names that Confluent's REST API uses.

/// A schema as it is registered.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SchemaDefinition {
    /// `AVRO`, `PROTOBUF` or `JSON`.
    pub format: String,
    /// The schema itself.
    pub text: String,
    /// The schemas that it uses directly.
    pub references: Vec<SchemaReference>,
    /// A JSON object, or empty. It is part of the schema's identity.
    pub metadata: String,
}

/// A version of another subject that a schema uses.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SchemaReference {
    /// The name of the Avro type, the path of the Protobuf import, or the value of `$ref`.
    pub name: String,
    /// The subject.
    pub subject: String,
    /// In a registration, -1 means the latest version.
    pub version: i32,
}

/// A schema with its identifiers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RegisteredSchema {
    /// The id in the prefix of a record.
    pub id: i32,
    /// The UUID in a record's header. An import derives it if it is `None`.
    pub guid: Option<[u8; 16]>,
    /// The schema.
    pub definition: SchemaDefinition,
}

/// A schema with everything that is needed to parse it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ResolvedSchema {
    /// The schema.
    pub schema: RegisteredSchema,
    /// Only if it was looked up by subject.
    pub version: Option<SchemaVersion>,
    /// The name and the text of each direct or indirect reference, after those that it uses itself.
    pub dependencies: Vec<(String, String)>,
}

/// A subject inherits what it does not set from the registry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SchemaSettings {
    /// The default is `BACKWARD`.
    pub compatibility: Option<String>,
    /// The default is `READWRITE`.
    pub mode: Option<String>,
    /// Whether every registered schema is normalized.
    pub normalize: Option<bool>,
}

/// A named history of schemas.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SchemaSubject {
    /// Usually `TOPIC-key` or `TOPIC-value`.
    pub name: String,
    /// In ascending order.
    pub versions: Vec<SchemaVersion>,
    /// Its own settings.
    pub settings: SchemaSettings,
}

/// One version of a subject.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SchemaVersion {
    /// From 1.
    pub version: i32,
    /// The schema's id.
    pub id: i32,
    /// Soft-deleted: the id still resolves.
    pub deleted: bool,
    /// The schema's format. An import ignores it.
    pub format: String,
}

/// The registry without the schemas themselves.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SubjectList {
    /// Sorted by name.
    pub subjects: Vec<SchemaSubject>,
    /// The registry's settings.
    pub settings: SchemaSettings,
    /// The number of subjects that the caller may not read.
    pub hidden: u32,
    /// No id above this one has been assigned.
    pub highest_id: i32,
    /// See [`SchemaImport::following`](crate::administration::schemas::SchemaImport::following).
    pub following: bool,
    /// Changes whenever the registry does.
    pub revision: i64,
}

/// The contents of a registry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SchemaExport {
    /// The schema of every version.
    pub schemas: Vec<RegisteredSchema>,
    /// Including soft-deleted versions.
    pub subjects: Vec<SchemaSubject>,
    /// The registry's settings.
    pub settings: SchemaSettings,
    /// No id above this one has been assigned. It may belong to a schema that was deleted.
    pub highest_id: i32,
    /// The number of subjects that the caller may not read. An import ignores this and the next two fields.
    pub hidden: u32,
    /// Whether the registry follows another one.
    pub following: bool,
    /// Changes whenever the registry does.
    pub revision: i64,
}

/// The result of a registration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct SchemaRegistration {
    /// The schema's id.
    pub id: i32,
    /// Its version in the subject.
    pub version: i32,
    /// False if the subject already had the schema.
    pub created: bool,
}

/// The result of a compatibility check.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SchemaCheck {
    /// The level in effect.
    pub compatibility: String,
    /// Those with the newest version that has any. Empty if the schema is compatible.
    pub incompatibilities: Vec<SchemaIncompatibility>,
}

/// One reason why a schema cannot follow a version.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SchemaIncompatibility {
    /// The existing version.
    pub version: i32,
    /// Such as `READER_FIELD_MISSING_DEFAULT_VALUE`.
    pub rule: String,
    /// The field; empty for the schema as a whole.
    pub path: String,
    /// What is wrong with it.
    pub problem: String,
}

/// What an import has changed, or would change.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ImportedSchemas {
    /// Schemas that were added.
    pub schemas: u32,
    /// Versions that were added, changed or removed.
    pub versions: u32,
    /// Subjects whose settings changed. The registry's settings count as one.
    pub settings: u32,
}
