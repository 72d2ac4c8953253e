//! A queue gives no user records, topic names or writes that the user's own permissions do not allow.

use Operation::{All, Read, Write};
use caudal_tests::access::queues::*;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_receiver_that_loses_its_permission_while_it_waits_gets_no_record() {
    let secured = Secured::start(1, &[]);
    let operator = secured.operator();
    secured.create_topic("hidden");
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

#[tokio::test(flavor = "multi_thread")]
async fn dead_letters_are_written_only_while_the_owner_may_read_and_write_them() {
    let secured = Secured::start(1, &[]);
    let (operator, write) = (secured.operator(), rule(ResourceType::Topic, "failed", Write));
    operator.create(&["failed", "other"]).await.unwrap();
    secured.wait_until_usable();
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
        let blocked = wait::until_async("the dead letter is blocked", async || {
            wait::that(operator.queue().await?, |it| it.findings.iter().any(explains))
        })
        .await;
        assert_eq!((blocked.counts.unwrap().dead, blocked.lag), (1, Some(1)));
        assert_eq!(operator.fetch("failed").await.records.len(), written);

        secured.add("ann", &[lost]).await;
        wait::until_async("the dead letter is written", async || {
            wait::equal(operator.queue().await?.lag, Some(0))
        })
        .await;
        assert_eq!(operator.fetch("failed").await.records.len(), written + 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_user_may_call_the_coordinator_directly() {
    let secured = Secured::start(1, &[]);
    let ann = secured.grpc(0, secured.user("ann", &[on_cluster(All), on_queue(All), on_topic(All)]).await);
    let admin = secured.grpc(0, secured.user("admin", &[]).await);
    secured.alter("admin", UserChange { admin: Some(true), ..Default::default() }).await;
    let claiming = admin.clone().with("caudal-caller", "broker 127.0.0.1 grpc").with("caudal-forwarded", "1");
    for user in [ann, admin, claiming] {
        user.assert_denied("CoordinateQueue", ()).await;
        user.assert_denied("CoordinateSchemas", ()).await;
    }
    let anonymous = secured.anonymous(0);
    for (client, expected) in [(anonymous, "NOT_AUTHENTICATED"), (secured.plaintext(), "TLS_REQUIRED")] {
        assert_eq!(reason(&client.ask::<()>("CoordinateQueue", ()).await.unwrap_err()), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_of_a_queue_and_denials_are_audited() {
    let secured = Secured::start(1, &[]);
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
        let event = secured.wait_for_audit_event(&[text]).await;
        assert!(event.contains("ann"), "{event}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_reader_of_the_topic_sees_the_headers_of_a_skipped_record() {
    let secured = Secured::start(1, &[]);
    let operator = secured.operator();
    let settings = [("filter".to_owned(), "headers:wanted".to_owned())].into();
    operator
        .ask::<()>("CreateQueue", v1::CreateQueueRequest { settings, ..creation(&[TOPIC], "") })
        .await
        .unwrap();
    operator.append(TOPIC).await;
    wait::until_async("the operator sees the skipped record", async || {
        operator.ask::<()>("Receive", receive(0)).await?;
        wait::that(operator.queue().await?, |it| it.findings[0].message.contains("which has no headers"))
    })
    .await;
    let ann = secured.grpc(0, secured.user("ann", &[on_queue(All), on_topic(Operation::Describe)]).await);
    let finding = ann.queue().await.unwrap().findings.remove(0);
    assert_eq!(finding.kind, "filter_matches_nothing");
    assert!(!finding.message.contains("which has"), "{finding:?}");
}
