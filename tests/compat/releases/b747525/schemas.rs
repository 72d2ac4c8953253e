//! Tools that register, check, delete and copy schemas.

use caudal_client::{
    Error, Reason, RegisteredSchema, SchemaDefinition, SchemaExport, SchemaImport, SchemaReference,
    SchemaRegistry, SchemaSettings, SchemaSubject, SchemaVersion,
};

fn avro(text: &str, references: Vec<SchemaReference>) -> SchemaDefinition {
    SchemaDefinition { format: "AVRO".to_owned(), text: text.to_owned(), references, metadata: String::new() }
}

#[tokio::test]
async fn schemas_are_registered_found_checked_and_deleted() -> Result<(), Error> {
    let setup = super::setup().await?;
    let registry: SchemaRegistry = setup.client.schemas();
    registry.register("hash", &avro(r#"{"type": "fixed", "name": "Hash", "size": 4}"#, Vec::new())).await?;
    let hash = SchemaReference { name: "Hash".to_owned(), subject: "hash".to_owned(), version: -1 };
    let hashes = avro(r#"{"type": "array", "items": "Hash"}"#, vec![hash]);
    let registered = registry.register("input-value", &hashes).await?;
    assert_eq!((registered.version, registered.created), (1, true));
    let found = registry.by_id(registered.id).await?;
    assert_eq!((found.schema.definition.references[0].version, &*found.dependencies[0].0), (1, "Hash"));
    assert_eq!(registry.by_guid(found.schema.guid.unwrap()).await?.schema, found.schema);
    assert_eq!(registry.by_subject("input-value", None, false).await?.version.unwrap().id, registered.id);

    let number = avro(r#""long""#, Vec::new());
    registry.set_compatibility(Some("input-value"), Some("FULL")).await?;
    let check = registry.check("input-value", &number, None).await?;
    assert_eq!((&*check.compatibility, check.incompatibilities[0].version), ("FULL", 1));
    let rejected = registry.register("input-value", &number).await.unwrap_err();
    assert_eq!(rejected.reason(), Some(Reason::IncompatibleSchema));
    registry.set_mode(Some("hash"), Some("READONLY")).await?;
    assert_eq!(registry.subject("hash", false).await?.subjects[0].settings.mode.as_deref(), Some("READONLY"));
    assert_eq!(registry.delete("input-value", None, false).await?, [1]);
    assert_eq!(registry.subjects(false).await?.subjects.len(), 1);
    Ok(())
}

#[tokio::test]
async fn a_registry_is_imported_and_exported_with_its_ids() -> Result<(), Error> {
    let setup = super::setup().await?;
    let registry = setup.client.schemas();
    let settings = SchemaSettings { compatibility: Some("NONE".to_owned()), mode: None, normalize: None };
    let versions = vec![SchemaVersion { version: 3, id: 40, deleted: false, format: "AVRO".to_owned() }];
    let source = SchemaExport {
        schemas: vec![RegisteredSchema {
            id: 40,
            guid: Some([7; 16]),
            definition: avro(r#""long""#, Vec::new()),
        }],
        subjects: vec![SchemaSubject {
            name: "input-value".to_owned(),
            versions,
            settings: settings.clone(),
        }],
        settings,
        highest_id: 50,
        hidden: 0,
        following: false,
        revision: 0,
    };
    let import: SchemaImport<'_> = registry.import(&source);
    assert_eq!(import.dry_run(true).run().await?.schemas, 1);
    let imported = registry.import(&source).overwrite(true).skip_ids(true).following(true).run().await?;
    assert_eq!((imported.schemas, imported.versions, imported.settings), (1, 1, 2));
    let export = registry.export().await?;
    assert_eq!((export.schemas, export.subjects), (source.schemas, source.subjects));
    assert!(export.following && export.highest_id >= 100_050);
    Ok(())
}
