//! A sender of GitHub's default content type, and a tool that reads the statistics of its endpoint.

use std::fs;

use aws_lc_rs::hmac;
use caudal_harness::{Fixture, wait};

use super::http::post;
use super::messages::cluster_service_client::ClusterServiceClient;
use super::messages::*;

const SECRET: &str = "a-dummy-secret-only-for-tests";

const EVENT: &str = "payload=%7B%22action%22%3A%22opened%22%7D";

fn signature() -> String {
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes()), EVENT.as_bytes());
    let hex: String = tag.as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
    format!("X-Hub-Signature-256: sha256={hex}")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delivery_keeps_the_headers_of_its_vendor_and_is_counted() {
    let directory = tempfile::tempdir().unwrap();
    let secrets = directory.path().join("secrets");
    fs::write(&secrets, SECRET).unwrap();
    let broker = Fixture::new()
        .topic("events")
        .setting("webhook.code.scheme=github")
        .setting(format!("webhook.code.secrets_file={}", secrets.display()))
        .setting("webhook.code.topic=events")
        .broker();

    let signature = signature();
    let headers = [
        "Content-Type: application/x-www-form-urlencoded",
        "X-GitHub-Delivery: guid-1",
        "X-GitHub-Event: issues",
        "X-GitHub-Hook-ID: 17",
        signature.as_str(),
    ];
    assert_eq!(post(&broker, "/v1/webhooks/code/", &headers, EVENT), 200);
    assert_eq!(post(&broker, "/v1/webhooks/code", &headers, "payload=%7B%7D"), 401);

    let stored = broker.ok(r"consume events -e -f %v\n%h{%k=%v\n}");
    for line in [EVENT, "webhook_action=opened", "x-github-hook-id=17"] {
        assert!(stored.lines().any(|found| found == line), "{line} is missing from {stored}");
    }
    assert!(!stored.contains("sha256="), "{stored}");

    let mut service = ClusterServiceClient::new(broker.channel());
    let count = |outcome: &Option<WebhookOutcome>| outcome.as_ref().map_or(0, |outcome| outcome.count);
    let found: WebhookStatistics = wait::until_async("both deliveries are counted", async || {
        let request = GetStatisticsRequest { webhooks: true, ..Default::default() };
        let found =
            service.get_statistics(request).await?.into_inner().webhooks.pop().ok_or("no endpoint")?;
        wait::that(found, |found| [&found.stored, &found.failed, &found.rejected].map(count) == [1, 0, 1])
    })
    .await;
    assert_eq!([found.endpoint, found.scheme, found.topic], ["code", "github", "events"]);
    assert_eq!(found.node_id, broker.node());
    let rejected = found.rejected.unwrap();
    assert!(rejected.last_ms > 0 && !rejected.last_reason.is_empty(), "{rejected:?}");
}
