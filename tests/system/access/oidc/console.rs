//! The console accepts the provider's tokens, which an authenticating proxy sends with each request.

use caudal_tests::console::{Client, LOGIN_FORM};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_token_has_the_acls_of_its_user_and_opens_no_session() {
    let pair = Ed25519KeyPair::generate().unwrap();
    let key = json!({ "kty": "OKP", "crv": "Ed25519", "kid": "k", "x": text(pair.public_key()) });
    let mock = Mock::start(&[&key]).await;
    let secured = mock.broker(&[&mock.trusted()]).await;
    secured.ok("topic create payroll");
    secured.ok("access allow ann read,write orders");

    let proxy = Client::anonymous(&secured.brokers[0]).with("x-forwarded-for", "192.0.2.7");
    let with_claim = |name: &str, value: Value| {
        let mut claims = valid_claims();
        claims[name] = value;
        let token = token_with("k", "EdDSA", claims, |message| pair.sign(message).as_ref().to_vec());
        proxy.with("authorization", &token)
    };
    let produce = |client: &Client| client.apply("/ui/topics/orders/produce", &[("value", "x")]);

    let ann = with_claim("sub", "s".into());
    let topics =
        wait::until("the keys are fetched", || wait::that(ann.get("/ui/topics"), |page| page.status != 503));
    topics.assert(200, "<dd>ann</dd>");
    assert!(topics.body.contains("/topics/orders") && !topics.body.contains("payroll"), "{topics:?}");
    assert_eq!((topics.cookie(), topics.body.contains("Log out")), ("", false));

    for (claim, value) in [("exp", json!(1_000_000_000)), ("aud", json!("other")), ("sub", json!("unmapped"))]
    {
        let client = with_claim(claim, value);
        client.get("/ui/topics").assert(401, "Login failed");
        produce(&client).assert(401, "Nothing was changed");
    }
    produce(&ann).assert(200, "at offset 0");

    secured.ok("user delete ann --yes");
    ann.get("/ui/topics").assert(401, LOGIN_FORM);
}
