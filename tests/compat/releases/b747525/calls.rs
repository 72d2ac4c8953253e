//! Every method that this release added for clients, with the messages of its own `.proto` files.

use caudal_harness::wait;
use tonic::Code;

use super::messages::cluster_service_client::ClusterServiceClient;
use super::messages::schema_service_client::SchemaServiceClient;
use super::messages::*;

/// Calls a method with these fields, and repeats that while the broker is unavailable.
macro_rules! call {
    ($client:ident.$method:ident, $request:ident { $($field:ident: $value:expr),* }) => {{
        #[allow(clippy::needless_update, reason = "some calls name every field")]
        let request = $request { $($field: $value,)* ..Default::default() };
        let response = async {
            loop {
                match $client.$method(Clone::clone(&request)).await {
                    Err(status) if status.code() == Code::Unavailable => {}
                    result => break result.unwrap().into_inner(),
                }
            }
        };
        wait::done(stringify!($method), response).await
    }};
}

#[tokio::test]
async fn schemas() {
    let setup = super::setup().await.unwrap();
    let mut service = SchemaServiceClient::new(setup.key.operator(setup.broker.address()));
    let subject = || "input-value".to_owned();
    let avro = |text: &str| Some(SchemaDefinition { text: text.to_owned(), ..Default::default() });
    let registered = call!(
        service.register_schema,
        RegisterSchemaRequest { subject: subject(), definition: avro(r#""long""#) }
    );
    let by_id = Some(get_schema_request::Schema::Id(registered.id));
    let schema = call!(service.get_schema, GetSchemaRequest { schema: by_id }).schema.unwrap();
    assert_eq!((registered.version, schema.guid.len()), (1, 16));
    call!(
        service.configure_schemas,
        ConfigureSchemasRequest { subject: subject(), compatibility: Some("FULL".into()) }
    );
    let checked = call!(
        service.check_schema,
        CheckSchemaRequest { subject: subject(), definition: avro(r#""string""#) }
    );
    assert_eq!((&*checked.compatibility, checked.incompatibilities[0].version), ("FULL", 1));
    let subjects = call!(service.list_subjects, ListSubjectsRequest {}).subjects;
    let schemas = call!(service.export_schemas, ExportSchemasRequest { from_id: 1 }).schemas;
    assert_eq!(schemas, [schema]);
    for permanent in [false, true] {
        let deleted =
            call!(service.delete_schemas, DeleteSchemasRequest { subject: subject(), permanent: permanent });
        assert_eq!(deleted.versions, [1]);
    }
    let imported =
        call!(service.import_schemas, ImportSchemasRequest { schemas: schemas, subjects: subjects });
    assert_eq!((imported.schemas, imported.versions), (1, 1));
}

#[tokio::test]
async fn the_balancer_and_format_levels() {
    let setup = super::setup().await.unwrap();
    let mut cluster = ClusterServiceClient::new(setup.key.operator(setup.broker.address()));
    assert!(call!(cluster.upgrade_cluster, UpgradeClusterRequest {}).format_level >= 4);
    call!(
        cluster.configure_balancer,
        ConfigureBalancerRequest { mode: BalancerMode::Manual.into(), dead_after_ms: Some(60_000) }
    );
    call!(cluster.pin_partitions, PinPartitionsRequest { topic: Some("input".into()), pinned: true });
    call!(cluster.hold_balancer, HoldBalancerRequest {});
    call!(cluster.throttle_moves, ThrottleMovesRequest { leader_bytes_per_second: Some(1 << 20) });
    let status = call!(cluster.describe_balancer, DescribeBalancerRequest {});
    assert_eq!(
        (status.mode(), status.dead_after_ms, status.pinned_partitions),
        (BalancerMode::Manual, 60_000, 1)
    );
    let request = CancelRemovalRequest { node_id: 99, validate_only: true };
    assert_eq!(cluster.cancel_removal(request).await.unwrap_err().code(), Code::NotFound);
}

#[tokio::test]
async fn tiered_storage() {
    let store = tempfile::tempdir().unwrap();
    let setup = super::setup_with_store(store.path()).await.unwrap();
    super::upload(&setup.client).await.unwrap();
    let mut cluster = ClusterServiceClient::new(setup.key.operator(setup.broker.address()));
    let verified = call!(
        cluster.verify_remote_partition,
        VerifyRemotePartitionRequest { topic: "events".into(), cursor: Some(0) }
    );
    assert_eq!((verified.end_offset, verified.damage), (3, Vec::new()));
    let listed = async {
        loop {
            let topics = call!(cluster.list_remote_topics, ListRemoteTopicsRequest {}).topics;
            if let Some(topic) = topics.into_iter().find(|topic| topic.name == "events") {
                break topic;
            }
        }
    };
    let topic = wait::done("the topic's file", listed).await;
    assert_eq!(topic.state, "local");
    assert!(call!(cluster.recover_remote_topic, RecoverRemoteTopicRequest { id: topic.id }).existed);
}
