//! `caudal user key`, and the tokens that are signed with such a key.

use std::os::unix::fs::PermissionsExt;

use aws_lc_rs::hmac;
use aws_lc_rs::signature::{KeyPair, RSA_PKCS1_SHA512};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn only_a_current_rs256_token_of_the_keys_own_user_is_accepted() {
    let secured = with_reader(1).await;
    secured.ok("user create bob --no-password");
    let (ann, bob, channel) = (
        Account::create(&secured, "ann", "a").await,
        Account::create(&secured, "bob", "b").await,
        secured.anonymous(0).channel,
    );
    assert_eq!(topics(&channel, &bob.token_with(&json!({"scope": "any"}))).await, Ok(0));
    assert_eq!(topics(&channel, &ann.token_with(&json!({"aud": "any"}))).await, Ok(1));

    let (email, by_hmac) = (&ann.file["client_email"], ann.unsigned(&json!({"alg": "HS256"})));
    let public = hmac::Key::new(hmac::HMAC_SHA256, ann.pair.public_key().as_ref());
    let signature = ann.token().rsplit('.').next().unwrap().to_owned();
    for (case, token) in [
        ("forged", bob.sign(&ann.unsigned(&json!({})), &RSA_PKCS1_SHA256)),
        ("altered", format!("{}.{signature}", ann.unsigned(&json!({"exp": ann.now + 3601})))),
        ("another user's key", bob.token_with(&json!({"iss": email, "sub": email}))),
        ("delegated", bob.token_with(&json!({"sub": email}))),
        ("unknown key", ann.token_with(&json!({"kid": "0"}))),
        ("no key id", ann.token_with(&json!({"kid": null}))),
        ("expired", ann.token_with(&json!({"exp": ann.now - 60}))),
        ("no expiry", ann.token_with(&json!({"exp": null}))),
        ("distant expiry", ann.token_with(&json!({"exp": 1e300}))),
        ("not valid yet", ann.token_with(&json!({"nbf": ann.now + 3000}))),
        ("unknown extension", ann.token_with(&json!({"crit": ["b64"]}))),
        ("mislabelled", ann.token_with(&json!({"alg": "PS256"}))),
        ("RS512", ann.sign(&ann.unsigned(&json!({"alg": "RS512"})), &RSA_PKCS1_SHA512)),
        ("none", ann.unsigned(&json!({"alg": "none"})) + "."),
        ("HS256", format!("{by_hmac}.{}", URL_SAFE_NO_PAD.encode(hmac::sign(&public, by_hmac.as_bytes())))),
    ] {
        assert_eq!(topics(&channel, &token).await, Err(Code::Unauthenticated), "{case}");
    }
    let token = ann.token();
    for at in (0..token.len()).step_by(7) {
        for damaged in [token[..at].to_owned(), format!("{}.{}", &token[..at], &token[at..])] {
            assert_eq!(topics(&channel, &damaged).await, Err(Code::Unauthenticated), "{damaged}");
        }
    }
    secured.ok("user delete ann --yes");
    secured.ok("user create ann --no-password");
    assert_eq!(topics(&channel, &token).await, Err(Code::Unauthenticated), "a new user of the same name");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_credentials_file_is_private_and_a_failure_leaves_no_key() {
    let secured = with_reader(1).await;
    let mut file = Account::create(&secured, "ann", "a").await.file;
    assert_eq!(secured.path("a").metadata().unwrap().permissions().mode() & 0o777, 0o600);
    file["private_key"].take();
    assert!(file["token_uri"] == "https://caudal.invalid/token" && !file.to_string().contains("google"));
    for (line, why) in [
        ("user key ann --for pubsub --file a", "already exists"),
        ("user key ann --for pubsub --file missing/a", "cannot write"),
        ("user key eve --for pubsub --file e", "does not exist"),
        ("user keys eve", "does not exist"),
        ("user revoke-key ann 0 --yes", "no key with this id"),
    ] {
        let output = secured.in_directory(&secured.path("")).run(line);
        assert!(output.code != 0 && output.stderr.contains(why), "{line}: {output:?}");
    }
    let mut access = secured.access();
    let rsa_1024 = [&[0x30, 0x81, 0x89, 2, 0x81, 0x81, 0][..], &[0xff; 128], &[2, 3, 1, 0, 1]].concat();
    for public_key in [Vec::new(), vec![0x30; 5000], rsa_1024] {
        let (user, kind, public_key) = ("ann".into(), "pubsub".into(), public_key.into());
        let request = v1::CreateUserKeyRequest { user, kind, public_key, ..Default::default() };
        assert_eq!(access.create_user_key(request).await.unwrap_err().code(), Code::InvalidArgument);
    }
    assert_eq!(secured.ok("user list").matches("pubsub key").count(), 1);
}
