//! A service that pins the version of a schema for which its types were written.

use caudal_client::{Error, ErrorKind, NewRecord, RecordSchema, SchemaDefinition, SchemaRegistry};
use serde::Deserialize;
use serde_json::json;

#[derive(Debug, PartialEq, Deserialize)]
struct Order {
    cents: i32,
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renamed_field_is_decoded_with_its_pinned_name() -> Result<(), Error> {
    let broker = super::broker();
    let registry: SchemaRegistry = super::connect(&broker).await?.schemas();
    for field in ["cents", "amount"] {
        let schema = SchemaDefinition {
            format: "PROTOBUF".to_owned(),
            text: format!(r#"syntax = "proto3"; message Order {{ int32 {field} = 1; }}"#),
            references: Vec::new(),
            metadata: String::new(),
        };
        registry.register("orders-key", &schema).await?;
        registry.register("orders-value", &schema).await?;
    }
    let key = registry.for_subject("orders-key", None).await?.encode(&json!({"amount": 7}))?;
    let value = registry.for_topic("orders").await?.encode(&json!({"amount": 250}))?;
    let record = NewRecord::to("orders").key(&key).value(&value).to_record(0, 17);

    let values: RecordSchema = registry.for_topic_version("orders", 1).await?;
    assert_eq!(values.decode::<Order>(&record).await?, Order { cents: 250 });
    let keys = registry.for_subject("orders-key", Some(1)).await?;
    assert_eq!(keys.decode_key::<Order>(&record).await?, Order { cents: 7 });
    assert_eq!(registry.for_topic_version("orders", 3).await.unwrap_err().kind(), ErrorKind::NotFound);
    Ok(())
}
