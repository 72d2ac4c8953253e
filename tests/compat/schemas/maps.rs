//! Protobuf schemas with a map next to nested messages, and records of each of their types.
//!
//! A map declares a hidden entry message. Some serializers count it in the index of a nested message, and others skip it.
//! An id must keep its numbering, or stored records would be read as another type.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use caudal_client::NewRecord;
use caudal_proto::v1::schema_service_client::SchemaServiceClient;
use caudal_proto::v1::{RegisterSchemaRequest, SchemaDefinition};
use prost::Message;
use serde_json::{Value, json};

use super::decoded;
use crate::compat::site::{Site, when_available};

/// Where the map is declared, by the number of nested messages that precede it.
const POSITIONS: [&str; 3] = ["before", "between", "after"];

/// How a schema is registered.
const FORMS: [&str; 3] = ["text", "normalized", "descriptor"];

/// A schema with its own id, and a topic that is validated against it.
struct Variant {
    position: usize,
    form: &'static str,
    /// Whether the id's numbering skips the entry.
    skips: bool,
    /// Also the schema's package.
    topic: String,
}

/// A normalized text gets an id that skips the entry, except in release 0.4.0.
fn variants(normalized_skips: bool) -> impl Iterator<Item = Variant> {
    (0..POSITIONS.len()).flat_map(move |position| {
        FORMS.map(|form| Variant {
            position,
            form,
            skips: normalized_skips && form == "normalized",
            topic: format!("map_{}_{form}", POSITIONS[position]),
        })
    })
}

impl Variant {
    fn text(&self) -> String {
        let mut parts = vec!["message Created { string a = 1; }", "message Cancelled { string b = 1; }"];
        parts.insert(self.position, "map<string,string> labels = 1;");
        format!(r#"syntax = "proto3"; package {}; message Order {{ {} }}"#, self.topic, parts.join(" "))
    }

    fn descriptor(&self) -> String {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("order.proto"), self.text()).unwrap();
        let mut file = protox::compile(["order.proto"], [directory.path()]).unwrap().file.remove(0);
        file.source_code_info = None;
        assert_eq!(file.message_type[0].nested_type[self.position].name(), "LabelsEntry");
        BASE64_STANDARD.encode(file.encode_to_vec())
    }

    async fn register(&self, site: &Site) -> i32 {
        let text = if self.form == "descriptor" { self.descriptor() } else { self.text() };
        let request = RegisterSchemaRequest {
            subject: format!("{}-value", self.topic),
            definition: Some(SchemaDefinition { format: "PROTOBUF".to_owned(), text, ..Default::default() }),
            normalize: self.form == "normalized",
            ..Default::default()
        };
        when_available(async || {
            SchemaServiceClient::new(site.channel()).register_schema(request.clone()).await
        })
        .await
        .id
    }

    /// The message indexes and the message of each record, and what it means. The first three are an `Order`, a `Created` and a
    /// `Cancelled` in the id's numbering.
    fn records(&self) -> Vec<(Vec<u8>, Value)> {
        // Two indexes in zigzag encoding, followed by field 1.
        let nested = |index: usize| vec![4, 0, 2 * index as u8, 0x0a, 1, b'x'];
        let numbered = |index: usize| nested(index + usize::from(!self.skips && self.position <= index));
        let meanings = [json!({"a": "x"}), json!({"b": "x"})];
        let mut records = vec![
            (b"\0\x0a\x06\x0a\x01k\x12\x01v".to_vec(), json!({"labels": {"k": "v"}})),
            (numbered(0), meanings[0].clone()),
            (numbered(1), meanings[1].clone()),
        ];
        // A serializer that skips the entry gives its index to the next message. No record is an entry, so that is unambiguous.
        records.extend(meanings.get(self.position).map(|meaning| (nested(self.position), meaning.clone())));
        records
    }

    /// Writes the records in Confluent's format.
    async fn produce(&self, site: &Site, id: i32) {
        let producer = site.client().await.producer().build().await.unwrap();
        for (payload, _) in self.records() {
            let value = [&[0][..], &id.to_be_bytes(), &payload].concat();
            producer.send(NewRecord::to(&self.topic).value(&value)).await.unwrap().await.unwrap();
        }
    }

    fn meanings(&self) -> Vec<Value> {
        self.records().into_iter().map(|(_, meaning)| meaning).collect()
    }
}

/// Returns the id of each variant, and the numbering of the normalized ones.
pub(super) async fn write(site: &Site) -> Value {
    let mut ids = json!({"normalized_skips": true});
    for variant in variants(true) {
        let id = variant.register(site).await;
        site.create_topic(&format!("{} -c schema.validation.value=full", variant.topic));
        variant.produce(site, id).await;
        assert_eq!(decoded(site, &variant.topic), variant.meanings(), "{}", variant.topic);
        ids[&variant.topic] = id.into();
    }
    ids
}

#[tokio::test(flavor = "multi_thread")]
async fn records_of_nested_messages_next_to_a_map_keep_their_types() {
    for fixture in super::fixtures().await {
        let mut site = Site::start(&fixture.path.join("1"), None);
        let normalized_skips = fixture.saved["maps"]["normalized_skips"] == true;
        for variant in variants(normalized_skips) {
            let (topic, id) = (&variant.topic, variant.register(&site).await);
            assert_eq!(id, fixture.saved["maps"][topic], "{topic} keeps its id");
            variant.produce(&site, id).await;
            site.input(r#"{"b": "x"}"#).ok(format!("produce {topic} --encode --message Order.Cancelled"));
        }
        site.kill_and_restart();
        for variant in variants(normalized_skips) {
            let (topic, meanings) = (&variant.topic, variant.meanings());
            assert_eq!(
                decoded(&site, topic),
                [&meanings[..], &meanings, &meanings[2..3]].concat(),
                "{topic}"
            );
            let values = site.ok(format!(r"consume {topic} -e -f %v{{hex}}\n"));
            assert_eq!(
                values.lines().last(),
                values.lines().nth(2),
                "{topic} is encoded with its old indexes"
            );
        }
    }
}
