//! Logins to the schema registry's REST API on a cluster.

use caudal_tests::registry::{exchange, request, schema};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn the_registry_authenticates_and_audits_through_every_broker() {
    let secured = Secured::start(3, &["registry.listen=127.0.0.1:0"]);
    let (writer, other) =
        (secured.user("writer", &[on_topic(Operation::Write)]).await, secured.user("other", &[]).await);
    let login = |password| format!("Authorization: {}\r\n", basic("writer", password));
    for (number, broker) in (1..).zip(&secured.brokers) {
        let address = broker.ready("registry").unwrap();
        let body =
            serde_json::json!({"schemaType": "JSON", "schema": schema(number as usize).text}).to_string();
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
