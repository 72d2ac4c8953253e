//! Schemas of all three formats with references, deletions and settings, and topics with each kind of validation.

use caudal_client::administration::schemas::{
    Deletion, RegisteredSchema, SchemaExport, SchemaSubject, SchemaVersion,
};
use caudal_client::{NewRecord, Reason, SchemaDefinition};
use serde_json::{Value, json};

use super::{decoded, register, registry};
use crate::compat::site::{Site, assert_includes};

struct Schema {
    subject: &'static str,
    format: &'static str,
    text: &'static str,
    references: &'static [(&'static str, &'static str)],
}

const SCHEMAS: [Schema; 9] = [
    Schema {
        subject: "money.avsc",
        format: "AVRO",
        text: r#"{"type": "record", "name": "Money", "fields": [{"name": "cents", "type": "long"}]}"#,
        references: &[],
    },
    Schema { subject: "avro-key", format: "AVRO", text: r#""string""#, references: &[] },
    Schema {
        subject: "avro-value",
        format: "AVRO",
        text: r#"{"type": "record", "name": "Order", "fields": [{"name": "total", "type": "Money"}]}"#,
        references: &[("Money", "money.avsc")],
    },
    Schema {
        subject: "money.proto",
        format: "PROTOBUF",
        text: r#"syntax = "proto3"; message Money { int64 cents = 1; }"#,
        references: &[],
    },
    Schema {
        subject: "protobuf-value",
        format: "PROTOBUF",
        text: r#"syntax = "proto3"; import "money.proto"; message Order { Money total = 1; }"#,
        references: &[("money.proto", "money.proto")],
    },
    Schema {
        subject: "money.json",
        format: "JSON",
        text: r#"{"type": "object", "properties": {"cents": {"type": "integer"}}}"#,
        references: &[],
    },
    Schema {
        subject: "json-value",
        format: "JSON",
        text: r#"{"type": "object", "properties": {"total": {"$ref": "money.json"}}}"#,
        references: &[("money.json", "money.json")],
    },
    Schema {
        subject: "plain-value",
        format: "JSON",
        text: r#"{"type": "object", "required": ["total"]}"#,
        references: &[],
    },
    Schema {
        subject: "contract",
        format: "AVRO",
        text: r#"{"type": "record", "name": "Contract", "fields": [{"name": "total", "type": "Money"}]}"#,
        references: &[("Money", "money.avsc")],
    },
];

/// Each topic's name, settings, and flags for `caudal produce`.
const TOPICS: [(&str, &str, &str); 5] = [
    ("avro", "-c schema.validation.key=id", "--encode --key-subject avro-key -k shop"),
    ("protobuf", "-c schema.validation.key=none", "--encode"),
    ("json", "-c schema.validation.key=none", "--encode"),
    ("plain", "-c schema.encoding=json", "--encode"),
    ("bound", "-c schema.subject=contract", "--encode"),
];

fn order(cents: i64) -> Value {
    json!({"total": {"cents": cents}})
}

fn produce(site: &Site, cents: i64) {
    for (topic, _, flags) in TOPICS {
        site.input(order(cents).to_string()).ok(format!("produce {topic} {flags}"));
    }
}

async fn register_all(site: &Site) -> Value {
    let mut ids = json!({});
    for Schema { subject, format, text, references } in SCHEMAS {
        ids[subject] = register(site, subject, format, text, references).await.into();
    }
    ids
}

/// An import keeps its id, GUID, version number and text.
async fn import(site: &Site) {
    let definition = SchemaDefinition {
        format: "AVRO".to_owned(),
        text: r#"{ "type": "long" }"#.to_owned(),
        references: Vec::new(),
        metadata: r#"{"properties":{"owner":"shop"}}"#.to_owned(),
    };
    let versions = vec![SchemaVersion { version: 7, id: 500, ..SchemaVersion::default() }];
    let source = SchemaExport {
        schemas: vec![RegisteredSchema { id: 500, guid: Some([7; 16]), definition }],
        subjects: vec![SchemaSubject { name: "imported".to_owned(), versions, ..SchemaSubject::default() }],
        ..SchemaExport::default()
    };
    site.client().await.schemas().import(&source).run().await.unwrap();
}

pub(super) async fn write(site: &Site) -> Value {
    let (ids, schemas) = (register_all(site).await, site.client().await.schemas());
    for (topic, settings, _) in TOPICS {
        site.create_topic(&format!("{topic} -c schema.validation.value=full {settings}"));
    }
    produce(site, 1999);
    import(site).await;
    schemas.set_compatibility(None, Some("FULL")).await.unwrap();
    schemas.set_compatibility(Some("history"), Some("NONE")).await.unwrap();
    schemas.set_mode(Some("imported"), Some("READONLY")).await.unwrap();
    let mut highest_id = 0;
    for text in [r#""int""#, r#""boolean""#, r#""double""#] {
        highest_id = register(site, "history", "AVRO", text, &[]).await;
    }
    for (version, deletion) in [(1, Deletion::Soft), (3, Deletion::Soft), (3, Deletion::Permanent)] {
        schemas.delete("history", Some(version), deletion).await.unwrap();
    }
    json!({"ids": ids, "highest_id": highest_id, "registry": registry(site).await})
}

#[tokio::test(flavor = "multi_thread")]
async fn the_registry_keeps_its_ids_versions_and_settings() {
    for fixture in super::fixtures().await {
        let (mut site, saved) = (Site::start(&fixture.path.join("1"), None), &fixture.saved["formats"]);
        fixture.compare("broker", &site, &[]).await;
        assert_eq!(register_all(&site).await, saved["ids"], "a known schema keeps its id");
        assert_eq!(registry(&site).await, saved["registry"]);

        let id = register(&site, "history", "AVRO", r#""float""#, &[]).await;
        assert!(i64::from(id) > saved["highest_id"].as_i64().unwrap(), "the id {id} was reused");
        let grown = registry(&site).await;
        assert_includes(&grown["schemas"], &saved["registry"]["schemas"]);
        site.kill_and_restart();
        assert_eq!(registry(&site).await, grown);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn validated_topics_are_decoded_and_accept_only_valid_records() {
    for fixture in super::fixtures().await {
        let mut site = Site::start(&fixture.path.join("1"), None);
        produce(&site, 250);
        let producer = site.client().await.producer().build().await.unwrap();
        // The tombstone is invalid because its key has no id.
        let invalid = TOPICS.map(|(topic, ..)| NewRecord::to(topic).value("{}"));
        for record in invalid.into_iter().chain([NewRecord::tombstone("avro", "shop")]) {
            let error = producer.send(record).await.unwrap().await.unwrap_err();
            assert_eq!(error.reason(), Some(Reason::SchemaViolation), "{error}");
        }
        site.kill_and_restart();
        for (topic, ..) in TOPICS {
            assert_eq!(decoded(&site, topic), [order(1999), order(250)], "{topic}");
        }
        assert_eq!(site.ok("consume avro -e --decode -f %k"), r#""shop""shop""#);
    }
}
