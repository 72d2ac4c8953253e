//! The page of webhook endpoints on a secured cluster.

use aws_lc_rs::hmac;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use caudal_harness::{Broker, Fixture, wait};
use caudal_tests::access::wait_until_users_agree;
use caudal_tests::console::{Client, create_user};

const SECRET: &str = "the-secret-of-this-test";

/// Returns the status.
fn deliver(broker: &Broker, secret: &str, id: &str) -> u16 {
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes()), b"{}");
    let mut sender = Client::anonymous(broker)
        .with("x-shopify-hmac-sha256", &BASE64_STANDARD.encode(signature))
        .with("x-shopify-webhook-id", id);
    sender.address = broker.address().parse().unwrap();
    sender.send("POST", "/v1/webhooks/storefront", "{}").status
}

#[tokio::test(flavor = "multi_thread")]
async fn the_deliveries_of_all_brokers_are_shown_according_to_the_permissions_on_the_topic() {
    let secrets = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&secrets, SECRET).unwrap();
    let mut fixture = Fixture::new().secured().topic("orders");
    for setting in
        ["scheme=shopify", "topic=orders", "user=shop", &format!("secrets_file={}", secrets.path().display())]
    {
        fixture = fixture.setting(format!("webhook.storefront.{setting}"));
    }
    let cluster = fixture.cluster(3);
    for (user, permission) in [
        ("shop", "produce orders"),
        ("reader", "read orders"),
        ("monitor", "describe orders"),
        ("other", "read other"),
    ] {
        create_user(&cluster, user);
        cluster.ok(format!("access allow {user} {permission}"));
    }
    wait_until_users_agree(&cluster).await;
    for broker in &cluster.brokers {
        assert_eq!(deliver(broker, SECRET, "1"), 200);
    }
    assert_eq!(deliver(&cluster.brokers[1], SECRET, &"x".repeat(257)), 400);
    for broker in &cluster.brokers[1..] {
        assert_eq!(deliver(broker, "wrong", "1"), 401);
    }

    let page = |user| {
        let session = Client::session(&cluster.brokers[0], user);
        wait::until("all brokers respond", || {
            wait::that(session.get("/ui/webhooks"), |page| !page.body.contains("are missing"))
        })
    };
    for (user, sees_messages) in [("reader", true), ("monitor", false)] {
        let page = page(user);
        let cells = page.body.split("<td class=\"number\">").skip(1);
        assert_eq!(cells.filter_map(|cell| cell.split('<').next()).collect::<Vec<_>>(), ["3", "1", "2"]);
        page.assert(200, "INVALID_ARGUMENT");
        for message in ["it has no id", "signature does not match"] {
            assert_eq!(page.body.contains(message), sees_messages, "{user}: {page:?}");
        }
    }
    page("other").assert(200, "No webhook endpoints to show");
}
