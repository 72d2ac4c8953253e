//! A sender of signed webhooks for each scheme.

use std::fs;
use std::time::UNIX_EPOCH;

use aws_lc_rs::hmac;
use base64::prelude::{BASE64_STANDARD, Engine};
use caudal_harness::{Broker, Fixture};
use caudal_tests::http::wait_for_metric;

use super::http_senders::{assert_stored, post};

const KEY: &str = "a dummy key, only for tests";

const EVENT: &str = " {\"id\": \"evt_1\", \"type\": \"paid\", \"action\": \"opened\", \"total\": 1.10}\n";

/// Each scheme with the key of its record, and its further headers.
const SCHEMES: [(&str, &str, &[&str]); 4] = [
    ("stripe", "evt_1", &["webhook_type=paid"]),
    ("github", "guid-1", &["webhook_type=issues", "webhook_action=opened"]),
    ("shopify", "hook-1", &["webhook_type=orders/paid", "webhook_shop=shop.example"]),
    ("standard", "msg_1", &["webhook_type=paid"]),
];

/// Standard Webhooks decodes it, and the other schemes use its text.
fn secret() -> String {
    format!("whsec_{}", BASE64_STANDARD.encode(KEY))
}

fn sign(key: &str, text: &str) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes()), text.as_bytes())
}

fn hex(tag: hmac::Tag) -> String {
    tag.as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The time in seconds, by the file system's clock.
fn now() -> u64 {
    let created = tempfile::tempfile().unwrap().metadata().unwrap().modified().unwrap();
    created.duration_since(UNIX_EPOCH).unwrap().as_secs()
}

/// Posts `body` with the signature of [`EVENT`], and returns the status.
fn deliver(broker: &Broker, scheme: &str, body: &str) -> u16 {
    let time = now();
    let send = |headers: &[&str]| post(broker, &format!("/v1/webhooks/{scheme}"), headers, body.as_bytes()).0;
    match scheme {
        "stripe" => {
            let signature = hex(sign(&secret(), &format!("{time}.{EVENT}")));
            send(&[&format!("Stripe-Signature: t={time},v1={signature}")])
        }
        "github" => send(&[
            &format!("X-Hub-Signature-256: sha256={}", hex(sign(&secret(), EVENT))),
            "X-GitHub-Delivery: guid-1",
            "X-GitHub-Event: issues",
        ]),
        "shopify" => send(&[
            &format!("X-Shopify-Hmac-Sha256: {}", BASE64_STANDARD.encode(sign(&secret(), EVENT))),
            "X-Shopify-Webhook-Id: hook-1",
            "X-Shopify-Topic: orders/paid",
            "X-Shopify-Shop-Domain: shop.example",
        ]),
        _ => {
            let signature = BASE64_STANDARD.encode(sign(KEY, &format!("msg_1.{time}.{EVENT}")));
            send(&[
                &format!("webhook-signature: v1,{signature}"),
                &format!("webhook-timestamp: {time}"),
                "webhook-id: msg_1",
            ])
        }
    }
}

#[test]
fn only_signed_deliveries_are_stored_with_their_ids_and_types() {
    let directory = tempfile::tempdir().unwrap();
    let secrets = directory.path().join("secrets");
    fs::write(&secrets, format!("# A comment.\n{}\n", secret())).unwrap();
    let mut fixture = Fixture::new().topic("orders");
    for (scheme, ..) in SCHEMES {
        fixture = fixture
            .setting(format!("webhook.{scheme}.scheme={scheme}"))
            .setting(format!("webhook.{scheme}.secrets_file={}", secrets.display()))
            .setting(format!("webhook.{scheme}.topic=orders"));
    }
    let broker = fixture.broker();
    for (scheme, id, headers) in SCHEMES {
        assert_eq!(deliver(&broker, scheme, EVENT), 200, "{scheme}");
        assert_eq!(deliver(&broker, scheme, EVENT.trim()), 401, "{scheme}");
        let endpoint = format!("webhook_endpoint={scheme}");
        let id = format!("webhook_id={id}");
        assert_stored(&broker, EVENT.as_bytes(), &[headers, &[endpoint.as_str(), id.as_str()]].concat());
    }
    assert_eq!(broker.ok("consume orders -e -f %k,"), "evt_1,guid-1,hook-1,msg_1,");
    wait_for_metric(&broker, r#"caudal_webhook_deliveries_total{endpoint="github",outcome="OK"}"#, Some(1.0));
}
