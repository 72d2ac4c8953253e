//! A queue gives no user records, topic names or writes that the user's own permissions do not allow.

use Operation::{All, Read, Write};

use super::*;

pub(super) const QUEUE: &str = "jobs";

pub(super) fn on_queue(operation: Operation) -> AccessRule {
    rule(ResourceType::Group, QUEUE, operation)
}

pub(super) fn creation(topics: &[&str], dead_letters: &str) -> v1::CreateQueueRequest {
    let setting = ("errors.deadletterqueue.topic.name".to_owned(), dead_letters.to_owned());
    v1::CreateQueueRequest {
        queue: QUEUE.into(),
        topics: topics.iter().map(|topic| (*topic).to_owned()).collect(),
        settings: [setting].into_iter().filter(|(_, topic)| !topic.is_empty()).collect(),
        ..Default::default()
    }
}

/// Its lease outlasts every test.
pub(super) fn receive(max_wait_ms: u32) -> v1::ReceiveRequest {
    v1::ReceiveRequest {
        queue: QUEUE.into(),
        receiver: "worker".into(),
        max_wait_ms,
        lease_ms: 3_600_000,
        format: v1::FetchFormat::Records.into(),
        ..Default::default()
    }
}

fn settlement(leased: &v1::LeasedRecords, outcome: v1::Outcome) -> v1::SettleRequest {
    let (token, v1::LeasedSpan { first_offset, last_offset, .. }) = (leased.token.clone(), leased.spans[0]);
    let settlement =
        v1::Settlement { token, first_offset, last_offset, outcome: outcome.into(), duration_ms: None };
    v1::SettleRequest { queue: QUEUE.into(), settlements: vec![settlement], ..Default::default() }
}

impl Grpc {
    async fn append(&self, topic: &str) {
        self.clone().relaying().write(&named(topic), &[0], "secret").await.remove(0).unwrap();
    }

    async fn lease(&self) -> v1::LeasedRecords {
        until(async || self.ask::<v1::ReceiveResponse>("Receive", receive(0)).await.unwrap().leased.pop())
            .await
    }

    async fn queue(&self) -> Result<v1::QueueDescription, Status> {
        self.ask("DescribeQueue", v1::DescribeQueueRequest { queue: QUEUE.into(), with_finished: true }).await
    }

    async fn assert_denied(&self, method: &str, request: impl Message + 'static) -> Status {
        let status = self.ask::<()>(method, request).await.expect_err(method);
        assert_eq!(reason(&status), "NOT_ALLOWED", "{method}: {status:?}");
        status
    }
}

impl Secured {
    async fn withdraw(&self, user: &str, rule: AccessRule) {
        let remove = vec![AccessRule { user: user.into(), ..rule }];
        self.access().alter_rules(v1::AlterRulesRequest { add: Vec::new(), remove }).await.unwrap();
    }
}

#[tokio::test]
async fn no_broker_shows_the_records_or_the_name_of_a_hidden_topic() {
    let secured = Secured::start(3, &[]).await;
    let operator = secured.operator();
    operator.create(&["hidden"]).await.unwrap();
    operator.append("hidden").await;
    operator.ask::<()>("CreateQueue", creation(&[TOPIC, "hidden"], "")).await.unwrap();
    let leased = operator.lease().await;
    operator.append("hidden").await;
    let ann = secured.user("ann", &[on_queue(All), on_topic(All)]).await;
    for broker in 0..3 {
        let ann = secured.grpc(broker, ann.clone());
        let description = until(async || ann.queue().await.ok()).await;
        let list: v1::ListQueuesResponse =
            ann.ask("ListQueues", v1::ListQueuesRequest { with_lag: true }).await.unwrap();
        let deletion = v1::DeleteQueueRequest { queue: QUEUE.into(), validate_only: true };
        let deleted: v1::Queue = ann.ask("DeleteQueue", deletion).await.unwrap();
        for text in [format!("{description:?}"), format!("{list:?}"), format!("{deleted:?}")] {
            assert!(text.contains(TOPIC) && !text.contains("hidden"), "{text}");
        }
        // Even a seek that moves nothing would end the leases.
        let to = Some(v1::QueuePosition { to: Some(v1::queue_position::To::Offsets(Default::default())) });
        let seek = v1::SeekQueueRequest { queue: QUEUE.into(), to, validate_only: false };
        for denial in [
            ann.assert_denied("Receive", receive(0)).await,
            ann.assert_denied("Settle", settlement(&leased, v1::Outcome::Accept)).await,
            ann.assert_denied("SeekQueue", seek).await,
        ] {
            assert!(!denial.message().contains("hidden"), "{denial:?}");
        }
    }
    let description = operator.queue().await.unwrap();
    assert_eq!((description.totals.unwrap().delivered, description.counts.unwrap().leased), (1, 1));
}

#[tokio::test]
async fn a_receiver_that_loses_its_permission_while_it_waits_gets_no_record() {
    let secured = Secured::start(1, &[]).await;
    let operator = secured.operator();
    operator.create(&["hidden"]).await.unwrap();
    operator.ask::<()>("CreateQueue", creation(&[TOPIC], "")).await.unwrap();
    for (name, lost) in [("ann", Some(on_topic(Read))), ("bob", Some(on_queue(Read))), ("eve", None)] {
        let user = secured.grpc(0, secured.user(name, &[on_queue(Read), on_topic(Read)]).await);
        let change = async {
            // An empty poll on the same connection lets the long one begin to wait.
            user.ask::<()>("Receive", v1::ReceiveRequest { receiver: "other".into(), ..receive(0) })
                .await
                .unwrap();
            if let Some(lost) = lost {
                secured.withdraw(name, lost).await;
                return operator.append(TOPIC).await;
            }
            let addition = v1::AlterQueueRequest {
                queue: QUEUE.into(),
                add_topics: vec!["hidden".into()],
                ..Default::default()
            };
            operator.ask::<()>("AlterQueue", addition).await.unwrap();
            operator.append("hidden").await;
        };
        match tokio::join!(user.ask::<v1::ReceiveResponse>("Receive", receive(60_000)), change).0 {
            Ok(response) => assert_eq!(response.leased, [], "{name}"),
            Err(status) => assert_eq!(reason(&status), "NOT_ALLOWED", "{name}"),
        }
        assert_eq!(operator.lease().await.spans[0].delivery_count, 1, "{name}");
    }
}

#[tokio::test]
async fn dead_letters_are_written_only_while_the_owner_may_read_and_write_them() {
    let secured = Secured::start(1, &[]).await;
    let (operator, write) = (secured.operator(), rule(ResourceType::Topic, "failed", Write));
    operator.create(&["failed", "other"]).await.unwrap();
    let rules = [on_queue(All), on_topic(Read), on_topic(Operation::Describe)];
    let ann = secured.grpc(0, secured.user("ann", &rules).await);
    ann.assert_denied("CreateQueue", creation(&[TOPIC], "failed")).await;
    secured.add("ann", std::slice::from_ref(&write)).await;
    ann.ask::<()>("CreateQueue", creation(&[TOPIC], "failed")).await.unwrap();
    let alteration = v1::AlterQueueRequest { queue: QUEUE.into(), ..Default::default() };
    ann.assert_denied(
        "AlterQueue",
        v1::AlterQueueRequest { set: creation(&[], "other").settings, ..alteration.clone() },
    )
    .await;
    ann.assert_denied("AlterQueue", v1::AlterQueueRequest { add_topics: vec!["other".into()], ..alteration })
        .await;

    for (written, lost) in [write, on_topic(Read)].into_iter().enumerate() {
        secured.withdraw("ann", lost.clone()).await;
        operator.append(TOPIC).await;
        operator.ask::<()>("Settle", settlement(&operator.lease().await, v1::Outcome::Reject)).await.unwrap();
        let explains = |finding: &v1::QueueFinding| {
            finding.kind == "dead_letters_blocked"
                && finding.message.contains("may not")
                && finding.message.contains(&lost.name)
        };
        let blocked =
            until(async || operator.queue().await.ok().filter(|it| it.findings.iter().any(explains))).await;
        assert_eq!((blocked.counts.unwrap().dead, blocked.lag), (1, Some(1)));
        assert_eq!(operator.fetch("failed").await.records.len(), written);

        secured.add("ann", &[lost]).await;
        until(async || operator.queue().await.ok().filter(|it| it.lag == Some(0))).await;
        assert_eq!(operator.fetch("failed").await.records.len(), written + 1);
    }
}

#[tokio::test]
async fn no_user_may_call_the_coordinator_directly() {
    let secured = Secured::start(1, &[]).await;
    let ann = secured.grpc(0, secured.user("ann", &[on_cluster(All), on_queue(All), on_topic(All)]).await);
    let admin = secured.grpc(0, secured.user("admin", &[]).await);
    secured.alter("admin", UserChange { admin: Some(true), ..Default::default() }).await;
    let claiming = admin.clone().with("caudal-caller", "broker 127.0.0.1 grpc").with("caudal-forwarded", "1");
    for user in [ann, admin, claiming] {
        user.assert_denied("CoordinateQueue", ()).await;
        user.assert_denied("CoordinateSchemas", ()).await;
    }
    let anonymous = secured.grpc(0, secured.key.anonymous());
    for (client, expected) in [(anonymous, "NOT_AUTHENTICATED"), (secured.plaintext(), "TLS_REQUIRED")] {
        assert_eq!(reason(&client.ask::<()>("CoordinateQueue", ()).await.unwrap_err()), expected);
    }
}

#[tokio::test]
async fn changes_of_a_queue_and_denials_are_audited() {
    let secured = Secured::start(1, &[]).await;
    let ann = secured.grpc(0, secured.user("ann", &[on_queue(All), on_topic(Read)]).await);
    ann.ask::<()>("CreateQueue", creation(&[TOPIC], "")).await.unwrap();
    let set = [("late.acks".to_owned(), "accept".to_owned())].into();
    ann.ask::<()>("AlterQueue", v1::AlterQueueRequest { queue: QUEUE.into(), set, ..Default::default() })
        .await
        .unwrap();
    let seek = |to| v1::SeekQueueRequest {
        queue: QUEUE.into(),
        to: Some(v1::QueuePosition { to: Some(to) }),
        validate_only: false,
    };
    ann.ask::<()>("SeekQueue", seek(v1::queue_position::To::TimestampMs(0))).await.unwrap();
    ann.assert_denied("SeekQueue", seek(v1::queue_position::To::Queue("foreign".into()))).await;
    ann.ask::<()>("DeleteQueue", v1::DeleteQueueRequest { queue: QUEUE.into(), validate_only: false })
        .await
        .unwrap();
    for text in ["created queue", "altered queue", "moved the offsets of queue", "foreign", "deleted queue"] {
        let event = until(async || {
            let events = secured.operator().fetch("__audit").await.records;
            events.iter().map(|event| format!("{event:?}")).find(|event| event.contains(text))
        })
        .await;
        assert!(event.contains("ann"), "{event}");
    }
}
