//! Logins to the console with certificates from the operator's own CA.

use std::sync::Arc;

use caudal_harness::{Broker, Fixture};
use caudal_net::tls::provider;
use caudal_tests::console::{Client, LOGIN_FORM, PASSWORD, create_user};
use caudal_tests::pki::{Ca, Pair, params, set_file};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use rustls::sign::{CertifiedKey, SingleCertAndKey};

fn presenting(broker: &Broker, pair: &Pair) -> Client {
    let key = PrivateKeyDer::from_pem_slice(pair.key.as_bytes()).unwrap();
    let certified = CertifiedKey::from_der(vec![pair.der()], key, &provider()).unwrap();

    let mut config = broker.key().anonymous();
    config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(certified));
    Client::of(broker).over_tls(config)
}

#[test]
fn a_certificate_has_the_acls_of_its_user_for_as_long_as_it_is_mapped() {
    let ca = Ca::generate();
    let directory = tempfile::tempdir().unwrap();
    let trust = set_file(directory.path(), "tls.client_authority", ca.pem());
    let broker = Fixture::new().secured().setting(&trust).topic("orders").topic("payroll").broker();
    let ann = presenting(&broker, &ca.issue(&params("ann", &[])));
    ann.get("/ui/topics").assert(401, "certificate is not mapped to a user");

    broker.ok("user create ann --no-password --certificate-subject CN=ann");
    broker.ok("access allow ann read,write orders");
    let topics = ann.get("/ui/topics");
    topics.assert(200, "<dd>ann</dd>");
    assert!(topics.body.contains("/topics/orders") && !topics.body.contains("payroll"), "{topics:?}");
    assert!(!topics.body.contains("Log out"), "the browser would present the certificate again");

    // The browser presents the certificate whichever site the form is on.
    let produce = |client: &Client| client.apply("/ui/topics/orders/produce", &[("value", "x")]);
    produce(&ann.with("sec-fetch-site", "cross-site")).assert(403, "another website");
    produce(&ann.with("sec-fetch-site", "same-origin")).assert(200, "at offset 0");

    // A session takes precedence until its logout.
    create_user(&broker, "bob");
    let bob = ann.with("cookie", ann.log_in("bob", PASSWORD).cookie());
    bob.get("/ui/").assert(200, "<dd>bob</dd>");
    bob.get("/ui/").assert(200, "Log out");
    bob.post("/ui/logout", &[]);
    bob.get("/ui/").assert(200, "<dd>ann</dd>");

    broker.ok("user alter ann --certificate-subject CN=other");
    ann.get("/ui/topics/orders").assert(401, LOGIN_FORM);
}
