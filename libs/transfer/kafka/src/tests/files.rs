//! Properties files as people write them.

use std::io::Write;

use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};

use crate::properties::{jaas_options, parse};
use crate::{PropertiesError, Security};

pub(super) fn file(content: impl AsRef<[u8]>) -> tempfile::NamedTempFile {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(content.as_ref()).unwrap();
    file
}

pub(super) fn security(content: impl AsRef<[u8]>) -> Result<Security, PropertiesError> {
    Security::from_file(file(content).path())
}

#[test]
fn properties_follow_the_rules_of_java() {
    let text = "# comment \\\na=1\r ! comment\r\n  b : x = y \nc\\ d e\\\r\n   f\\\\\ng\nh=\\u00f1\\ud83d\\ude00\\n\na=2\\";
    let expected = [("a", "2"), ("b", "x = y "), ("c d", "ef\\"), ("g", ""), ("h", "ñ😀\n")];
    assert_eq!(parse(text), Ok(expected.map(|(key, value)| (key.to_owned(), value.to_owned())).into()));
    assert_eq!(parse("a=1\nb=C:\\users"), Err(2));
}

#[test]
fn the_user_comes_from_jaas_or_from_the_properties_of_librdkafka() {
    let java = "\u{feff}security.protocol=SASL_PLAINTEXT \r\nsasl.mechanism=SCRAM-SHA-512\r\n\
                sasl.jaas.config=a.b.ScramLoginModule required \\\r\n username = ana \\\r\n password='p; \"w=';\r\n";
    let utf16: Vec<u8> = java.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let c = "security.protocol=sasl_plaintext\nsasl.mechanisms=SCRAM-SHA-512\nsasl.username=ana\nsasl.password=p; \"w=";
    for content in [java.as_bytes(), &utf16, c.as_bytes()] {
        let security = security(content).unwrap();
        assert!(!format!("{security:?}").contains("w="));
        let sasl = security.sasl.unwrap();
        assert_eq!((&*sasl.user, sasl.password.expose()), ("ana", "p; \"w="));
    }
}

#[test]
fn a_mistake_is_named_without_the_password() {
    let keystore = file([0xfe, 0xed, 0xfe, 0xed, 0, 0, 0, 2]);
    let (sasl, keystore) = ("security.protocol=SASL_PLAINTEXT\nsasl.mechanism", keystore.path().display());
    let tls = "security.protocol=SSL\nssl";
    for (content, advice) in [
        ("sasl.password=hunter2".to_owned(), "security.protocol: not set"),
        ("security.protocol=TLS".to_owned(), "must be PLAINTEXT, SSL"),
        (format!("{sasl}=GSSAPI"), "GSSAPI is not supported"),
        (
            format!("{sasl}=PLAIN\nsasl.jaas.config=M required username=a password=\"hunter2"),
            "must have the form",
        ),
        (format!("{tls}.truststore.location={keystore}"), "keytool -list -rfc"),
        (format!("{tls}.keystore.location={keystore}"), "openssl pkcs12"),
        (format!("{tls}.ca.location={keystore}.missing"), "ssl.ca.location: cannot read"),
        (format!("{tls}.keystore.key=hunter2"), "also set one of"),
    ] {
        let message = security(content).unwrap_err().to_string();
        assert!(message.contains(advice) && !message.contains("hunter2"), "{message}");
    }
}

proptest! {
    #![proptest_config(Config { rng_seed: RngSeed::Fixed(34), failure_persistence: None, ..Config::default() })]

    #[test]
    fn any_text_is_parsed_without_a_panic_and_survives_escaping(
        chars in prop::collection::vec(prop::sample::select("\\\\u0 \t\r\n=:#;\"'añ😀".chars().collect::<Vec<_>>()), 0..30),
    ) {
        let text = String::from_iter(chars);
        let _ = (parse(&text), jaas_options(&text), jaas_options(&format!("M required a={text}")));
        let escaped: String = text.encode_utf16().map(|unit| format!("\\u{unit:04x}")).collect();
        let entries = parse(&format!("k{escaped} = {escaped}")).unwrap();
        prop_assert_eq!(entries.get(&format!("k{text}")), Some(&text));
        let quoted = text.replace('\\', r"\\").replace('"', "\\\"");
        let options = jaas_options(&format!("M required password=\"{quoted}\";")).unwrap();
        prop_assert_eq!(options.get("password"), Some(&text));
    }
}
