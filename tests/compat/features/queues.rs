//! A queue with records in every state, and a share group. Leases and delays do not expire while no broker runs.

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use caudal_harness::wait;
use caudal_proto::v1::queue_service_client::QueueServiceClient;
use caudal_proto::v1::{self, Outcome};
use serde_json::{Value, json};

use super::colocated;
use crate::compat::site::{Site, assert_includes, when_available};

const HOUR_MS: u32 = 3_600_000;

const REASON: &str = "no such customer";

/// The topic, the dead letter topic, the queue and the share group.
fn names(stage: &str) -> [String; 4] {
    ["tasks", "failed", "jobs", "shared"].map(|stem| colocated(&format!("{stem}-{stage}")))
}

/// Leases the available records, which must have the expected offsets and delivery counts. Returns the token.
async fn receive(site: &Site, queue: &str, expected: &[(i64, u32)]) -> Bytes {
    let request = v1::ReceiveRequest {
        queue: queue.to_owned(),
        receiver: "worker".to_owned(),
        max_wait_ms: 60_000,
        lease_ms: HOUR_MS,
        ..Default::default()
    };
    let mut service = QueueServiceClient::new(site.channel());
    let leased = when_available(async || service.receive(request.clone()).await).await.leased.remove(0);
    let records = leased
        .spans
        .iter()
        .flat_map(|span| (span.first_offset..=span.last_offset).map(|offset| (offset, span.delivery_count)));
    assert_eq!(records.collect::<Vec<_>>(), expected);
    leased.token
}

async fn settle(
    site: &Site,
    queue: &str,
    token: &[u8],
    offset: i64,
    outcome: Outcome,
    duration_ms: Option<u32>,
) {
    let reason = if outcome == Outcome::Reject { REASON } else { "" };
    let (token, outcome) = (Bytes::copy_from_slice(token), outcome.into());
    let settlements = vec![v1::Settlement {
        token,
        first_offset: offset,
        last_offset: offset,
        outcome,
        duration_ms,
        reason: reason.into(),
    }];
    let request = v1::SettleRequest { queue: queue.to_owned(), settlements, ..Default::default() };
    let mut service = QueueServiceClient::new(site.channel());
    let failures = when_available(async || service.settle(request.clone()).await).await.failures;
    assert!(failures.is_empty(), "{failures:?}");
}

pub(super) async fn write(site: &Site, stage: &str) -> Value {
    let [topic, failed, queue, shared] = &names(stage);
    site.create_topic(&format!("{topic} {failed}"));
    let create =
        format!("queue create {queue} --topic {topic} --dead-letter-topic {failed} --order key --filter");
    site.ok((&create, ["NOT headers:skip"]));
    site.produce(topic, "a=leased b=accepted c=rejected d=delayed e=released");
    let token = receive(site, queue, &[(0, 1), (1, 1), (2, 1), (3, 1), (4, 1)]).await;
    settle(site, queue, &token, 1, Outcome::Accept, None).await;
    settle(site, queue, &token, 2, Outcome::Reject, None).await;
    settle(site, queue, &token, 3, Outcome::Release, Some(HOUR_MS)).await;
    settle(site, queue, &token, 4, Outcome::Release, Some(0)).await;
    wait::until("the dead letter is written", || {
        wait::equal(&describe(site, queue)["totals"]["dead_lettered"], 1)
    });
    site.client().await.admin().new_queue(shared).share_group(true).topic(topic).create().await.unwrap();
    let dead_letters = site.json(format!("queue dead-letters {queue}"));
    assert!(dead_letters.to_string().contains(REASON), "{dead_letters}");
    json!({
        "token": BASE64_STANDARD.encode(token),
        "queue": describe(site, queue),
        "shared": describe(site, shared),
        "dead_letters": dead_letters,
        "single_retry": write_single_retry(site, stage).await,
    })
}

/// Creates a queue and a topic of the same name, and retries the second of three dead letters. Returns the name.
async fn write_single_retry(site: &Site, stage: &str) -> String {
    let name = colocated(&format!("retried-{stage}"));
    site.create_topic(&format!("{name} {name}-failed"));
    site.ok(format!("queue create {name} --topic {name} --dead-letter-topic {name}-failed"));
    site.produce(&name, "a=older b=retried c=newer");
    let token = receive(site, &name, &[(0, 1), (1, 1), (2, 1)]).await;
    for offset in 0..3 {
        settle(site, &name, &token, offset, Outcome::Reject, None).await;
        wait::until("the dead letter is written", || {
            wait::equal(&describe(site, &name)["totals"]["dead_lettered"], offset + 1)
        });
    }
    site.ok(format!("queue redrive {name} --letter 0@1"));
    name
}

/// A queue's description, without the parts that contain durations.
fn describe(site: &Site, queue: &str) -> Value {
    let mut described = site.json(format!("queue describe {queue}"));
    described.as_object_mut().unwrap().retain(|field, _| field != "receivers" && field != "findings");
    described
}

#[tokio::test(flavor = "multi_thread")]
async fn a_queue_keeps_its_leases_attempts_order_and_dead_letters() {
    super::upgrade("queues", async |site: &mut Site, stage: &str, saved: &Value| {
        let [topic, failed, queue, shared] = &names(stage);
        // The lag and the number of dead letters are unknown until their topics have leaders.
        site.consume(topic);
        site.consume(failed);
        if let Some(dead_letters) = saved.get("dead_letters") {
            assert_includes(&site.json(format!("queue dead-letters {queue}")), dead_letters);
        }
        assert_includes(&describe(site, queue), &saved["queue"]);
        assert_includes(&describe(site, shared), &saved["shared"]);
        receive(site, queue, &[(4, 2)]).await;

        site.produce(&format!("{topic} -H skip=yes"), "f=filtered");
        receive(site, shared, &[(5, 1)]).await;
        site.produce(topic, "a=blocked g=new");
        receive(site, queue, &[(7, 1)]).await;
        let token = BASE64_STANDARD.decode(saved["token"].as_str().unwrap()).unwrap();
        settle(site, queue, &token, 0, Outcome::Accept, None).await;

        site.kill_and_restart();
        receive(site, queue, &[(6, 1)]).await;
        site.ok(format!("queue redrive {queue}"));
        assert_eq!(site.ok(format!("consume --queue {queue} -n 1")), "rejected\n");

        if let Some(name) = saved["single_retry"].as_str() {
            site.ok(format!("queue redrive {name}"));
            assert_eq!(site.consume(&format!("{name} -o 3")), "3:b=retried");
            assert_eq!(site.consume(&format!("{name}.redriven")), "0:a=older 1:c=newer");
        }
    })
    .await;
}
