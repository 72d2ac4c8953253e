//! Every call and field that this release added to the API, with the messages of its own `.proto` files.

use std::num::NonZeroU32;

use aws_lc_rs::{digest, hmac, pbkdf2};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

use crate::messages::access_service_client::AccessServiceClient;
use crate::messages::cluster_service_client::ClusterServiceClient;
use crate::messages::topic_service_client::TopicServiceClient;
use crate::messages::*;
use crate::security::{PASSWORD, begin};

const MECHANISM: &str = "SCRAM-SHA-256";
const SALT: &[u8] = b"sixteen bytes...";
const ITERATIONS: NonZeroU32 = NonZeroU32::new(4096).unwrap();

fn sign(key: &[u8], text: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes()).as_ref().to_vec()
}

/// The client's key, and what the broker stores (RFC 5802).
fn scram_keys() -> (Vec<u8>, ScramCredential) {
    let mut salted = [0; 32];
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, ITERATIONS, SALT, PASSWORD.as_bytes(), &mut salted);
    let client_key = sign(&salted, "Client Key");
    let credential = ScramCredential {
        mechanism: MECHANISM.to_owned(),
        iterations: ITERATIONS.get(),
        salt: SALT.to_vec(),
        stored_key: digest::digest(&digest::SHA256, &client_key).as_ref().to_vec(),
        server_key: sign(&salted, "Server Key"),
    };
    (client_key, credential)
}

/// Logs in by SCRAM, and returns the token.
async fn log_in(access: &mut AccessServiceClient<Channel>, user: &str) -> Result<String, Status> {
    let (requests, stream) = mpsc::channel(2);
    let send = |text: String| {
        requests
            .try_send(AuthenticateRequest { mechanism: MECHANISM.to_owned(), message: text.into() })
            .unwrap()
    };
    let first = format!("n={user},r=a-nonce-only-for-tests");
    send(format!("n,,{first}"));
    let mut responses = access.authenticate(ReceiverStream::new(stream)).await?.into_inner();
    let challenge = String::from_utf8(responses.message().await?.unwrap().message).unwrap();
    let last = format!("c=biws,{}", challenge.split(',').next().unwrap());
    let (client_key, stored) = scram_keys();
    let exchange = format!("{first},{challenge},{last}");
    let proof: Vec<u8> =
        client_key.iter().zip(sign(&stored.stored_key, &exchange)).map(|(a, b)| a ^ b).collect();
    send(format!("{last},p={}", STANDARD.encode(proof)));
    let AuthenticateResponse { message, token, expires_in_ms } = responses.message().await?.unwrap();
    assert_eq!(message, format!("v={}", STANDARD.encode(sign(&stored.server_key, &exchange))).as_bytes());
    assert!(expires_in_ms > 0);
    Ok(token)
}

#[tokio::test]
async fn users_acls_and_logins() -> Result<(), Status> {
    let (_directory, key, broker) = begin();
    let mut access = AccessServiceClient::new(key.operator(broker.address()));
    let name = || "billing".to_owned();
    let change = Some(UserChange { credentials: vec![scram_keys().1], ..Default::default() });
    let created =
        access.create_user(CreateUserRequest { name: name(), change }).await?.into_inner().user.unwrap();
    assert_eq!((created.admin, created.mechanisms), (false, vec![MECHANISM.to_owned()]));
    let oidc_subjects = Some(Subjects { subjects: vec![name()] });
    let change = Some(UserChange { connections: Some(9), oidc_subjects, ..Default::default() });
    let altered =
        access.alter_user(AlterUserRequest { name: name(), change }).await?.into_inner().user.unwrap();
    assert_eq!((altered.quotas.unwrap().connections, &altered.oidc_subjects), (9, &vec![name()]));
    assert_eq!(access.list_users(ListUsersRequest {}).await?.into_inner().users, [altered]);

    let (resource_type, operation) = (ResourceType::Group.into(), Operation::Read.into());
    let rule = AccessRule { user: name(), resource_type, name: name(), operation, ..Default::default() };
    let request = AlterRulesRequest { remove: Vec::new(), add: vec![rule.clone()] };
    assert_eq!(access.alter_rules(request).await?.into_inner(), AlterRulesResponse { removed: 0, added: 1 });
    let request =
        ExplainAccessRequest { user: name(), resource_type, name: name(), operation, host: String::new() };
    let explained = access.explain_access(request).await?.into_inner();
    assert_eq!(explained, ExplainAccessResponse { allowed: true, admin: false, rule: Some(rule.clone()) });
    assert_eq!(access.list_rules(ListRulesRequest { user: name() }).await?.into_inner().rules, [rule]);

    let mut anonymous =
        AccessServiceClient::new(caudal_harness::cluster_key::channel(broker.address(), key.anonymous()));
    assert_eq!(anonymous.list_users(ListUsersRequest {}).await.unwrap_err().code(), Code::Unauthenticated);
    let token = log_in(&mut anonymous, "billing").await?;
    let basic = STANDARD.encode(format!("billing:{PASSWORD}"));
    for header in [format!("Bearer {token}"), format!("Basic {basic}")] {
        let mut request = Request::new(ListUsersRequest {});
        request.metadata_mut().insert("authorization", header.parse().unwrap());
        assert_eq!(anonymous.list_users(request).await.unwrap_err().code(), Code::PermissionDenied);
    }
    let security = access.describe_security(DescribeSecurityRequest {}).await?.into_inner();
    assert_eq!((security.required, &*security.caller, security.authorities.len()), (true, "(operator)", 1));
    access.delete_user(DeleteUserRequest { name: name() }).await?;
    Ok(())
}

#[tokio::test]
async fn placements_problems_and_scrubs() -> Result<(), Status> {
    let (_directory, key, broker) = begin();
    let mut topics = TopicServiceClient::new(key.operator(broker.address()));
    let (name, placements) = ("orders".to_owned(), vec![Placement { to: vec![1] }; 2]);
    let topic = NewTopic { name: name.clone(), placements: placements.clone(), ..Default::default() };
    let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
    assert_eq!(topics.create_topics(request).await?.into_inner().results[0].error, None);
    let request = AddPartitionsRequest { name, count: 2, validate_only: false, from: Some(2), placements };
    assert_eq!(topics.add_partitions(request.clone()).await?.into_inner().partitions, 4);
    assert!(topics.add_partitions(request).await.is_err(), "nothing is added twice");

    let mut cluster = ClusterServiceClient::new(key.operator(broker.address()));
    let problems = cluster.list_problems(ListProblemsRequest { own: true }).await?.into_inner().problems;
    assert!(problems.iter().all(|problem| problem.node_id == 1));
    let nodes = cluster.scrub(ScrubRequest { begin: true, own: false }).await?.into_inner().nodes;
    assert_eq!((nodes.len(), nodes[0].node_id, nodes[0].damaged), (1, 1, 0));
    Ok(())
}
