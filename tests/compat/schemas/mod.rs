//! A broker with a schema registry and validated topics.
//!
//! The tests compare identifiers and the meaning of records. They ignore the text that the registry serves, which may change.

mod dialects;
mod formats;
mod maps;

use std::path::Path;

use caudal_client::SchemaDefinition;
use caudal_client::administration::schemas::{SchemaReference, SchemaSettings};
use serde_json::{Value, json};
use tokio::sync::OnceCell;

use crate::compat::archives::{self, Fixture};
use crate::compat::site::Site;
use crate::compat::written::snapshot_control_partition;

const ARCHIVE: &str = "schemas";

async fn write(directory: &Path) -> Value {
    let site = Site::start(&directory.join("1"), None);
    let maps = maps::write(&site).await;
    let dialects = dialects::write(&site).await;
    site.create_topic("filler");
    snapshot_control_partition(site.client().await.admin(), "filler").await;
    json!({"maps": maps, "dialects": dialects, "formats": formats::write(&site).await})
}

async fn fixtures() -> impl Iterator<Item = Fixture> {
    static RECORDED: OnceCell<()> = OnceCell::const_new();
    RECORDED.get_or_init(|| archives::record(ARCHIVE, write)).await;
    archives::fixtures(ARCHIVE)
}

/// Returns the schema's id. Each reference is a name and a subject, whose first version it uses.
pub(crate) async fn register(
    site: &Site,
    subject: &str,
    format: &str,
    text: &str,
    references: &[(&str, &str)],
) -> i32 {
    let reference = |&(name, subject): &(&str, &str)| SchemaReference {
        name: name.into(),
        subject: subject.into(),
        version: 1,
    };
    let schema = SchemaDefinition {
        format: format.to_owned(),
        text: text.to_owned(),
        references: references.iter().map(reference).collect(),
        metadata: String::new(),
    };
    site.client().await.schemas().register(subject, &schema).await.unwrap().id
}

/// Everything in the registry, except for the texts and the highest id.
pub(crate) async fn registry(site: &Site) -> Value {
    let export = site.client().await.schemas().export().await.unwrap();
    let settings = |it: &SchemaSettings| json!([it.compatibility, it.mode, it.normalize]);
    let mut state = json!({"settings": settings(&export.settings), "subjects": {}, "schemas": {}});
    for subject in &export.subjects {
        let versions =
            subject.versions.iter().map(|it| format!("{} id={} deleted={}", it.version, it.id, it.deleted));
        state["subjects"][&subject.name] =
            json!({"versions": versions.collect::<Value>(), "settings": settings(&subject.settings)});
    }
    for schema in &export.schemas {
        let SchemaDefinition { format, references, metadata, .. } = &schema.definition;
        let references = references.iter().map(|it| format!("{}={}@{}", it.name, it.subject, it.version));
        state["schemas"][schema.id.to_string()] = json!({
            "guid": uuid::Uuid::from_bytes(schema.guid.unwrap()).to_string(),
            "format": format,
            "references": references.collect::<Value>(),
            "metadata": metadata,
        });
    }
    state
}

/// The decoded values of a topic with one partition.
pub(crate) fn decoded(site: &Site, topic: &str) -> Vec<Value> {
    let lines = site.ok(format!("consume {topic} -e --decode"));
    lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}
