//! Logins over Kafka's protocol, and its administration of rules and passwords.

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{
    alter_user_scram_credentials, consumer_group_heartbeat, consumer_protocol, create_acls, delete_acls,
    describe_groups, join_group, offset_commit, sasl_handshake, sync_group,
};
use caudal_proto::scram::Mechanism;
use caudal_proto::secret::Secret;
use caudal_tests::kafka::client::fetch_request;
use serde_json::json;
use tokio::io::AsyncWriteExt;

use super::*;

async fn reads(client: &mut Client<TlsStream<TcpStream>>) -> ErrorCode {
    client.fetch(TOPIC, 0, 0, 0).await.error_code
}

#[tokio::test(flavor = "multi_thread")]
async fn each_mechanism_takes_the_password_and_no_other() {
    let secured = Secured::start(1, &[]);
    secured.user("ann", &[on_topic(Operation::Read)]).await;
    let connect = async || secured.kafka(0, secured.key().anonymous()).await;
    for mechanism in Mechanism::ALL {
        let (mut wrong, mut right) = (connect().await, connect().await);
        assert_eq!(wrong.scram(mechanism, "ann", "wrong").await, ErrorCode::SASL_AUTHENTICATION_FAILED);
        assert_eq!(wrong.frame().await, None);
        assert_eq!(
            [right.scram(mechanism, "ann", PASSWORD).await, reads(&mut right).await],
            [ErrorCode::NONE; 2]
        );
    }
    let (mut old, message) = (connect().await, format!("\0ann\0{PASSWORD}"));
    assert_eq!(old.step(message.clone()).await.error_code, ErrorCode::ILLEGAL_SASL_STATE);
    old.shake_hands(0, "PLAIN").await;
    old.io.write_all(&[&(message.len() as u32).to_be_bytes(), message.as_bytes()].concat()).await.unwrap();
    assert_eq!((old.frame().await.unwrap().len(), reads(&mut old).await), (0, ErrorCode::NONE));
    secured.alter("ann", password("another", 0)).await;
    old.send(12, &fetch_request(TOPIC, 0, 0, 0)).await;
    assert_eq!(old.frame().await, None, "the login has ended with its password");

    assert_eq!(connect().await.shake_hands(1, "OAUTHBEARER").await, ErrorCode::UNSUPPORTED_SASL_MECHANISM);
    let mut plaintext = Client::connect(&secured.brokers[0]).await;
    assert!(
        plaintext.ask(1, &sasl_handshake::Request { mechanism: "PLAIN".into() }).await.mechanisms.is_empty()
    );
    let mut greedy = connect().await;
    greedy.io.write_all(&[0, 1, 0, 1, 0, 0]).await.unwrap();
    assert_eq!(greedy.frame().await, None);
    wait::until("the limit is logged", || {
        wait::contains(secured.brokers[0].log(), "applies before authentication")
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_of_the_provider_proves_the_user_that_claims_it() {
    let (pair, file) = (Ed25519KeyPair::generate().unwrap(), tempfile::NamedTempFile::new().unwrap());
    let keys = json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "x": URL_SAFE_NO_PAD.encode(pair.public_key()) }] });
    std::fs::write(&file, format!("\u{feff}{keys}\r\n")).unwrap();
    let keys = format!("oidc.keys={}", file.path().display());
    let secured = Secured::start(1, &[&keys, "oidc.issuer=idp", "oidc.audience=caudal"]);
    let token = |subject: &str| {
        let claims = json!({ "iss": "idp", "aud": "caudal", "sub": subject, "exp": 32_503_680_000_i64 });
        let signed = [json!({ "alg": "EdDSA" }), claims]
            .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
            .join(".");
        format!("Bearer {signed}.{}", URL_SAFE_NO_PAD.encode(pair.sign(signed.as_bytes())))
    };
    let claim = |subject: &str| UserChange {
        oidc_subjects: Some(v1::Subjects { subjects: vec![subject.into()] }),
        ..Default::default()
    };
    secured.user("ann", &[on_topic(Operation::Read)]).await;
    secured.alter("ann", claim("s-1")).await;
    let mut client = secured.kafka(0, secured.key().anonymous()).await;
    for _ in 0..2 {
        client.shake_hands(1, "OAUTHBEARER").await;
        assert!(client.step(format!("n,,\x01auth={}\x01\x01", token("s-1"))).await.session_lifetime_ms > 0);
        assert_eq!(reads(&mut client).await, ErrorCode::NONE);
    }
    let [claimed, unclaimed] =
        ["s-1", "ann"].map(|subject| secured.anonymous(0).with("authorization", &token(subject)));
    assert_eq!([claimed.refusal().await, unclaimed.refusal().await], ["", "NOT_AUTHENTICATED"]);
    secured.alter("ann", claim("s-2")).await;
    assert_eq!(claimed.refusal().await, "NOT_AUTHENTICATED");
}

#[tokio::test(flavor = "multi_thread")]
async fn kafkas_tools_make_the_same_users_and_rules() {
    let secured = Secured::start(1, &[]);
    let mut admin = secured.kafka(0, secured.key().client(Role::Operator)).await;
    let salted_password = Mechanism::Sha256.salted(&Secret::new(PASSWORD), b"salt", 8192).into();
    let new = alter_user_scram_credentials::Upsertion {
        name: "ann".into(),
        mechanism: 1,
        iterations: 8192,
        salt: "salt".into(),
        salted_password,
    };
    admin
        .ask(0, &alter_user_scram_credentials::Request { upsertions: vec![new], deletions: Vec::new() })
        .await;
    assert_eq!(secured.basic(0, "ann", PASSWORD).refusal().await, "");
    let mut ann = secured.kafka(0, secured.key().anonymous()).await;
    ann.scram(Mechanism::Sha256, "ann", PASSWORD).await;

    let prefix = |(principal, name): (&str, &str)| create_acls::Acl {
        resource_type: 2,
        resource_name: name.into(),
        resource_pattern_type: 4,
        principal: principal.into(),
        host: "127.0.0.1".into(),
        operation: 3,
        permission_type: 3,
    };
    let creations = [("User:eve", "ord"), ("User:ann", "ord"), ("User:ann", "new")].map(prefix).into();
    let results = admin.ask(3, &create_acls::Request { creations }).await.results;
    assert_eq!(
        Vec::from_iter(results.iter().map(|one| one.error_code)),
        [ErrorCode::RESOURCE_NOT_FOUND, ErrorCode::NONE, ErrorCode::NONE]
    );
    assert_eq!(reads(&mut ann).await, ErrorCode::NONE);
    let made = ann.topics(&["new"], true).await.topics.remove(0);
    assert_eq!(
        made.error_code,
        ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        "a reader makes no topics by naming them"
    );

    let all_for_the_topic = delete_acls::Filter {
        resource_type_filter: 2,
        resource_name_filter: Some(TOPIC.into()),
        pattern_type_filter: 2,
        operation: 1,
        permission_type: 1,
        ..Default::default()
    };
    let deleted = admin.ask(3, &delete_acls::Request { filters: vec![all_for_the_topic] }).await;
    assert_eq!(deleted.filter_results[0].matching_acls.len(), 1);
    assert_eq!(reads(&mut ann).await, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_group_permission_is_checked_before_topics() {
    let secured = Secured::start(1, &[]);
    let mut ann = secured.kafka(0, secured.user("ann", &[]).await).await;
    let partitions = vec![offset_commit::Partition::default()];
    let topics = vec![offset_commit::Topic { name: TOPIC.into(), partitions, ..Default::default() }];
    let commit = offset_commit::Request { group_id: GROUP.into(), topics, ..Default::default() };
    let beat = consumer_group_heartbeat::Request {
        group_id: GROUP.into(),
        subscribed_topic_names: Some(vec![TOPIC.into()]),
        ..Default::default()
    };
    let codes =
        [ann.ask(8, &commit).await.topics[0].partitions[0].error_code, ann.ask(0, &beat).await.error_code];
    assert_eq!(codes, [ErrorCode::GROUP_AUTHORIZATION_FAILED; 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn classic_members_neither_show_nor_get_forbidden_topics() {
    let secured = Secured::start(1, &[]);
    let ann = secured.user("ann", &[rule(ResourceType::Group, "*", Operation::Read)]).await;
    let (mut ann, mut admin) =
        (secured.kafka(0, ann).await, secured.kafka(0, secured.key().client(Role::Operator)).await);
    // The broker closes a connection whose first request is late.
    ann.versions().await;
    let metadata = consumer_protocol::write(&consumer_protocol::Subscription {
        topics: vec![TOPIC.into()],
        ..Default::default()
    });
    let join = |group: &str| join_group::Request {
        group_id: group.into(),
        session_timeout_ms: 60_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: "consumer".into(),
        protocols: vec![join_group::Protocol { name: "range".into(), metadata: metadata.clone() }],
        ..Default::default()
    };
    let subscribers = async |client: &mut Client<_>, group: &str| {
        let described = client
            .ask(5, &describe_groups::Request { groups: vec![group.into()], ..Default::default() })
            .await;
        let members = described.groups[0].members.iter();
        (
            members.len(),
            members.filter(|member| String::from_utf8_lossy(&member.member_metadata).contains(TOPIC)).count(),
        )
    };
    let joined = wait::until_async("the member has joined", async || {
        wait::that(admin.ask(3, &join("classic")).await, |one| one.error_code == ErrorCode::NONE)
    })
    .await;
    let (generation_id, member_id) = (joined.generation_id, joined.member_id);
    admin
        .ask(
            3,
            &sync_group::Request {
                group_id: "classic".into(),
                generation_id,
                member_id,
                ..Default::default()
            },
        )
        .await;
    assert_eq!(
        [subscribers(&mut admin, "classic").await, subscribers(&mut ann, "classic").await],
        [(1, 1), (1, 0)]
    );

    let beat = consumer_group_heartbeat::Request {
        group_id: "mixed".into(),
        subscribed_topic_names: Some(vec![TOPIC.into()]),
        ..Default::default()
    };
    wait::until_async("the member has joined", async || {
        wait::equal(admin.ask(0, &beat).await.error_code, ErrorCode::NONE)
    })
    .await;
    assert_eq!(ann.ask(3, &join("mixed")).await.error_code, ErrorCode::NONE);
    assert_eq!(subscribers(&mut admin, "mixed").await, (2, 1));
}
