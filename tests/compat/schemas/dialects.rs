//! A topic that is validated against a JSON schema in the dialect of OpenAPI 3.1, which refers to a meta-schema.

use serde_json::{Value, json};

use super::{decoded, register};
use crate::compat::site::Site;

const SCHEMA: &str = r#"{"$schema": "https://spec.openapis.org/oas/3.1/dialect/base", "type": "array",
    "items": {"$ref": "http://json-schema.org/draft-07/schema#"}}"#;

/// Returns the schema's id.
pub(super) async fn write(site: &Site) -> Value {
    let id = register(site, "forms-value", "JSON", SCHEMA, &[]).await;
    site.create_topic("forms -c schema.validation.value=full -c schema.encoding=json");
    site.input("[{}]\n").ok("produce forms");
    id.into()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schema_that_refers_to_a_meta_schema_still_validates() {
    let fixtures = Vec::from_iter(super::fixtures().await.filter(|it| it.saved.get("dialects").is_some()));
    assert!(!fixtures.is_empty(), "no release has such a schema");
    for fixture in fixtures {
        let site = Site::start(&fixture.path.join("1"), None);
        site.input("[true]\n").ok("produce forms");
        site.input("[7]\n").fails("produce forms", 1);
        assert_eq!(decoded(&site, "forms"), [json!([{}]), json!([true])]);
        assert_eq!(register(&site, "forms-value", "JSON", SCHEMA, &[]).await, fixture.saved["dialects"]);
    }
}
