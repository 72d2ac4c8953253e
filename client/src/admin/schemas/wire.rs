//! Converts schemas and subjects to and from their gRPC messages.

use caudal_proto::v1;

use super::types::{
    RegisteredSchema, SchemaDefinition, SchemaReference, SchemaSettings, SchemaSubject, SchemaVersion,
};

impl SchemaDefinition {
    pub(super) fn to_wire(&self) -> v1::SchemaDefinition {
        let SchemaDefinition { format, text, references, metadata } = self.clone();
        let reference =
            |SchemaReference { name, subject, version }| v1::SchemaReference { name, subject, version };
        v1::SchemaDefinition {
            format,
            text,
            references: references.into_iter().map(reference).collect(),
            metadata,
        }
    }
}

impl RegisteredSchema {
    pub(super) fn from_wire(schema: v1::RegisteredSchema) -> RegisteredSchema {
        let v1::SchemaDefinition { format, text, references, metadata } =
            schema.definition.unwrap_or_default();
        let reference =
            |v1::SchemaReference { name, subject, version }| SchemaReference { name, subject, version };
        let references = references.into_iter().map(reference).collect();
        let definition = SchemaDefinition { format, text, references, metadata };
        RegisteredSchema { id: schema.id, guid: schema.guid[..].try_into().ok(), definition }
    }

    pub(super) fn to_wire(&self) -> v1::RegisteredSchema {
        let guid = self.guid.map(Vec::from).unwrap_or_default().into();
        v1::RegisteredSchema { id: self.id, guid, definition: Some(self.definition.to_wire()) }
    }
}

impl SchemaSettings {
    pub(super) fn from_wire(settings: Option<v1::SchemaSettings>) -> SchemaSettings {
        let v1::SchemaSettings { compatibility, mode, normalize } = settings.unwrap_or_default();
        let [compatibility, mode] = [compatibility, mode].map(|text| Some(text).filter(|it| !it.is_empty()));
        SchemaSettings { compatibility, mode, normalize }
    }

    pub(super) fn to_wire(&self) -> v1::SchemaSettings {
        let [compatibility, mode] =
            [&self.compatibility, &self.mode].map(|it| it.clone().unwrap_or_default());
        v1::SchemaSettings { compatibility, mode, normalize: self.normalize }
    }
}

impl SchemaVersion {
    pub(super) fn from_wire(
        v1::SchemaVersion { version, id, deleted, format }: v1::SchemaVersion,
    ) -> SchemaVersion {
        SchemaVersion { version, id, deleted, format }
    }
}

impl SchemaSubject {
    pub(super) fn from_wire(subject: v1::SchemaSubject) -> SchemaSubject {
        let versions = subject.versions.into_iter().map(SchemaVersion::from_wire).collect();
        SchemaSubject { name: subject.name, versions, settings: SchemaSettings::from_wire(subject.settings) }
    }

    pub(super) fn to_wire(&self) -> v1::SchemaSubject {
        let version = |it: &SchemaVersion| v1::SchemaVersion {
            version: it.version,
            id: it.id,
            deleted: it.deleted,
            format: String::new(),
        };
        let versions = self.versions.iter().map(version).collect();
        v1::SchemaSubject { name: self.name.clone(), versions, settings: Some(self.settings.to_wire()) }
    }
}
