//! The methods of `SchemaService` with the permissions that they need, and the logins of the REST API.

use caudal_tests::registry::{exchange, request};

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

#[tokio::test(flavor = "multi_thread")]
async fn the_registry_authenticates_and_audits_through_every_broker() {
    let secured = Secured::start(3, &["registry.listen=127.0.0.1:0"]);
    let (writer, other) =
        (secured.user("writer", &[on_topic(Write)]).await, secured.user("other", &[]).await);
    let login = |password| format!("Authorization: {}\r\n", basic("writer", password));
    for (number, broker) in (1..).zip(&secured.brokers) {
        let address = broker.ready("registry").unwrap();
        let body = serde_json::json!({"schemaType": "JSON", "schema": definition(address).text}).to_string();
        let post = |headers: &str| request("POST /subjects/orders-value/versions", headers, &body);
        let send = async |client: &ClientConfig, headers: &str| {
            let io = cluster_key::connect(address, client.clone()).await.unwrap();
            wait::that(exchange(io, &post(headers)).await.map(|it| it["id"].as_u64().unwrap()), |it| {
                *it != Err(50301)
            })
        };
        let anonymous = secured.key().anonymous();
        for (client, headers, expected) in [
            (&anonymous, String::new(), Err(40101)),
            (&anonymous, login("wrong"), Err(40101)),
            (&other, String::new(), Err(40301)),
            (&anonymous, login(PASSWORD), Ok(number)),
            (&writer, String::new(), Ok(number)),
        ] {
            assert_eq!(
                wait::until_async("the registry is available", async || send(client, &headers).await).await,
                expected
            );
        }
        assert_eq!(
            exchange(TcpStream::connect(address).await.unwrap(), &post(&login(PASSWORD))).await,
            Err(40101)
        );
    }
    let is_change =
        |event: &&String| ["registered schema", "writer", "registry"].iter().all(|word| event.contains(word));
    wait::until_async("the three changes are audited", async || {
        wait::that(secured.audit_events().await?, |events| events.iter().filter(is_change).count() >= 3)
    })
    .await;
}
