//! Certificates from the operator's own tools work, or the error says how to fix them.

use std::sync::Arc;

use caudal_harness::cluster_key::{KeyFile, connect};
use caudal_harness::wait;
use caudal_net::authority::Authority;
use caudal_net::tls::provider;
use rcgen::{DnType, DnValue};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use rustls::sign::{CertifiedKey, SingleCertAndKey};

use caudal_tests::pki::{Ca, Pair, assert_explains, marked_as_ca, params, self_signed, start_error};

use super::site::{Site, error};

const HOST: &[&str] = &["127.0.0.1"];

fn encrypted(pair: Pair) -> Pair {
    Pair { key: pair.key.replace("PRIVATE", "ENCRYPTED PRIVATE"), ..pair }
}

/// The user that this certificate authenticates, or the error.
pub(super) fn caller(site: &Site, pair: &Pair) -> Result<String, String> {
    site.write("client.pem", &format!("{}{}", pair.certificate, pair.key));
    let status = site.env("CAUDAL_CERTIFICATE_FILE", "client.pem").run("security status --json -v");
    let status: serde_json::Value = status.success().map_err(|output| output.stderr)?.parse().unwrap();
    Ok(status["brokers"][0]["caller"].as_str().unwrap().to_owned())
}

#[test]
fn a_broker_names_the_command_that_fixes_its_certificate() {
    let ca = Ca::generate();
    let valid = ca.issue(&params("broker", HOST));
    let legacy =
        valid.key.replacen("KEY-----\n", "KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\n", 1);
    let unsupported = "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n".to_owned();
    for (pair, expected) in [
        (valid.clone().version_1(), ["version 1", "openssl req -x509 -in"]),
        (self_signed(params("127.0.0.1", &[])), ["common name", "-addext subjectAltName=IP:127.0.0.1"]),
        (encrypted(valid.clone()), ["is encrypted", "openssl pkey -in"]),
        (Pair { key: legacy, ..valid.clone() }, ["is encrypted", "openssl pkey -in"]),
        (Pair { key: unsupported, ..valid }, ["unsupported type", "openssl genpkey"]),
    ] {
        assert_explains(&start_error(&pair.certificate, &pair.key), &expected);
    }
}

#[test]
fn self_signed_certificates_work_where_they_are_trusted() {
    let (server, client) = (self_signed(params("broker", HOST)), self_signed(params("ann", &[])));
    let site = Site::start(&[
        ("tls.certificate", &server.certificate),
        ("tls.key", &server.key),
        ("tls.client_authority", &client.certificate),
    ]);
    site.write("server.pem", &server.certificate);
    let trusting = |file| site.env("CAUDAL_AUTHORITY_FILE", file);
    trusting("server.pem").ok("user create ann --admin --certificate-subject CN=ann");
    assert_eq!(caller(&site, &client).unwrap(), "ann");

    assert_explains(&caller(&site, &self_signed(params("ann", &[]))).unwrap_err(), &["tls.client_authority"]);
    site.write("other.pem", &self_signed(params("broker", HOST)).certificate);
    let untrusted = error(trusting("other.pem").run("user list -v"));
    assert_explains(&untrusted, &["not trusted", "CAUDAL_AUTHORITY_FILE"]);
    let by_name = site.broker.address().replace("127.0.0.1", "localhost");
    let misnamed = error(trusting("server.pem").at(&by_name).run("user list -v"));
    assert_explains(&misnamed, &["subjectAltName=DNS:localhost"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn client_certificates_that_cannot_work_are_explained_on_both_sides() {
    let ca = Ca::generate();
    let site = Site::start(&[("tls.client_authority", &ca.pem())]);
    let (valid, as_ca) = (ca.issue(&params("ann", &[])), ca.issue(&marked_as_ca(params("ann", &[]))));
    for (pair, expected) in [
        (valid.clone().version_1(), ["version 1", "openssl req -x509 -in"]),
        (encrypted(valid.clone()), ["is encrypted", "openssl pkey -in"]),
        (Pair { key: as_ca.key.clone(), ..valid.clone() }, ["client.pem", "does not match"]),
        (as_ca, ["rejects this client's certificate", "its log has the reason"]),
    ] {
        assert_explains(&caller(&site, &pair).unwrap_err(), &expected);
    }
    // Kafka clients do not check their own certificate.
    let mut expired = params("ann", &[]);
    expired.not_after = rcgen::date_time_ymd(2001, 1, 1);
    for pair in [valid.version_1(), ca.issue(&expired)] {
        let key = PrivateKeyDer::from_pem_slice(pair.key.as_bytes()).unwrap();
        let key = provider().key_provider.load_private_key(key).unwrap();
        let mut client = site.broker.key().anonymous();
        client.client_auth_cert_resolver =
            Arc::new(SingleCertAndKey::from(CertifiedKey::new(vec![pair.der()], key)));
        drop(connect(site.broker.ready("kafka").unwrap(), client).await);
    }
    let log = wait::until("the broker has logged both reasons", || {
        wait::contains(wait::contains(site.broker.log(), "expired")?, "version 1")
    });
    assert_explains(&log, &["CA:TRUE", "basicConstraints=CA:FALSE"]);
}

#[test]
fn a_subject_matches_in_the_spelling_of_any_tool() {
    let ca = Ca::generate();
    let site = Site::start(&[("tls.client_authority", &ca.pem())]);
    let mut named = params("Jürgen", &[]);
    let email = DnValue::Ia5String("j@example.com".try_into().unwrap());
    named.distinguished_name.push(DnType::CustomDnType(vec![1, 2, 840, 113_549, 1, 9, 1]), email);
    let pair = ca.issue(&named);
    let set = |user, subject| site.ok(["user", "alter", user, "--certificate-subject", subject]);
    for user in ["ann", "bob"] {
        site.ok(format!("user create {user} --admin --no-password"));
    }
    for spelling in [
        r"emailAddress=j@example.com,CN=J\C3\BCrgen",
        "EMAILADDRESS=j@example.com, CN=Jürgen",
        "/CN=Jürgen/emailAddress=j@example.com",
    ] {
        set("ann", spelling);
        assert_eq!(caller(&site, &pair).as_deref(), Ok("ann"), "{spelling}");
    }
    set("bob", "E=j@example.com,CN=Jürgen");
    assert!(caller(&site, &pair).is_err(), "a name that two users have authenticates neither");
    set("bob", "EMAIL=j@example.com,CN=Jürgen");
    assert_eq!(
        caller(&site, &pair).as_deref(),
        Ok("bob"),
        "the spelling that earlier releases match has priority"
    );
    set("bob", "CN=Jürgen");
    set("ann", "CN=Jürgen,emailAddress=j@example.com");
    assert!(caller(&site, &pair).is_err(), "a part of the name, or another order, is another name");
}

#[test]
fn after_a_key_rotation_a_password_user_is_pointed_to_the_profile() {
    let mut site = Site::start(&[]);
    site.ok("user create ann --admin --save");
    let (path, old) = (site.broker.key().path.clone(), site.broker.key().key.clone());
    site.write("old.key", &std::fs::read_to_string(&path).unwrap());
    site.write("old.pem", &old.authorities_pem());
    site.broker.kill().unwrap();
    KeyFile { path, key: old.clone() }.replace(&[&Authority::generate().unwrap()]).unwrap();
    site.broker.restart().unwrap();
    let ann = site.env("CAUDAL_USER", "ann").env("CAUDAL_PASSWORD", "x");
    for (output, place) in [
        (site.run(("--profile ann topic list -b", site.addresses())), "`authority` in [profile.ann] of"),
        (
            ann.env("CAUDAL_AUTHORITY", old.signer().hash().to_string()).run("topic list"),
            "CAUDAL_AUTHORITY does",
        ),
        (ann.env("CAUDAL_AUTHORITY_FILE", "old.pem").run("topic list"), "CAUDAL_AUTHORITY_FILE does"),
    ] {
        let error = error(output);
        assert_explains(&error, &[place, "rotated", "caudal security authority"]);
        assert!(!error.contains("same cluster key"), "{error}");
    }
    assert_explains(&error(site.run("topic list --cluster-key old.key")), &["same cluster key"]);
}
