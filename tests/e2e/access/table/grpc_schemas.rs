//! The methods of `SchemaService` with the permissions that they need.

use super::*;

const SUBJECT: &str = "orders-value";

fn definition(title: &str) -> v1::SchemaDefinition {
    with!(v1::SchemaDefinition { format: "JSON", text: format!(r#"{{"title": "{title}"}}"#) })
}

/// Registers the schema that the calls name. Its text contains the topic's name.
pub(super) async fn calls(secured: &Secured) -> Vec<GrpcCall> {
    let first = with!(v1::RegisterSchemaRequest { subject: SUBJECT, definition: definition(TOPIC) });
    secured.operator().ask::<()>("RegisterSchema", first.clone()).await.unwrap();
    let describe = [on_topic(Describe)];
    vec![
        call("ListSubjects", &describe, ()),
        call("ExportSchemas", &describe, ()),
        call(
            "GetSchema",
            &describe,
            with!(v1::GetSchemaRequest { schema: v1::get_schema_request::Schema::Id(1) }),
        ),
        call(
            "CheckSchema",
            &describe,
            with!(v1::CheckSchemaRequest { subject: SUBJECT, definition: definition("") }),
        ),
        // It fails after the check of permissions, so that it is a change for each user.
        call("RegisterSchema", &[on_topic(Write)], v1::RegisterSchemaRequest { id: Some(9), ..first }),
        call(
            "ConfigureSchemas",
            &[on_topic(AlterConfigs)],
            with!(v1::ConfigureSchemasRequest { subject: SUBJECT }),
        ),
        call("ConfigureSchemas", &[on_cluster(Alter)], ()),
        call("DeleteSchemas", &[on_topic(Delete)], with!(v1::DeleteSchemasRequest { subject: SUBJECT })),
        call(
            "ImportSchemas",
            &[on_cluster(Alter)],
            with!(v1::ImportSchemasRequest { highest_id: 9, validate_only: true }),
        ),
    ]
}
