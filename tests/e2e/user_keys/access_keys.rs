//! The creation of access keys. `tests/kinesis/test_security.py` uses them with an AWS SDK.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn only_the_creator_of_an_access_key_receives_its_secret() {
    let secured = with_reader(1).await;
    let access = secured.access();
    let create = async |seed: &[u8], id: &str, public_key: &[u8]| {
        let (user, kind, id) = ("ann".into(), "kinesis".into(), id.into());
        let (seed, public_key) = (seed.to_vec().into(), public_key.to_vec().into());
        let request = v1::CreateUserKeyRequest { user, kind, seed, id, public_key, created_ms: None };
        let response = access.clone().create_user_key(request).await;
        response.map(tonic::Response::into_inner).map_err(|status| status.code())
    };
    let created = create(&[1; 32], "", b"").await.unwrap();
    assert_eq!(create(&[1; 32], "", b"").await.as_ref(), Ok(&created), "a retry");
    assert_ne!(create(&[2; 32], "", b"").await.unwrap().secret, created.secret);

    let v1::UserKey { id, public_key, .. } = created.key.unwrap();
    for seed in [&[][..], &[3; 32]] {
        assert_eq!(create(seed, &id, &public_key).await.unwrap().secret, "");
    }
    for (id, public_key) in [("", &b""[..]), (&id[1..], &public_key[..]), (&id[..], &public_key[1..])] {
        assert_eq!(create(&[1; 31], id, public_key).await, Err(Code::InvalidArgument));
    }
    assert_eq!(secured.ok("user keys").matches("kinesis").count(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_secret_is_written_only_to_a_private_file() {
    let secured = with_reader(1).await;
    let cli = secured.in_directory(&secured.path(""));
    let output = cli.ok("user key ann --for kinesis --file a --json");
    let key = &serde_json::from_str::<Value>(&output).unwrap()["key"];
    assert_eq!(key["authority"], secured.ok("security authority").trim());
    let path = secured.path("a");
    assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let file = fs::read_to_string(path).unwrap();
    let (start, secret) = file.split_once("\naws_secret_access_key = ").unwrap();
    assert_eq!(start, format!("[default]\naws_access_key_id = {}", key["id"].as_str().unwrap()));
    assert!(!output.contains(secret.trim()));
    let rejected =
        cli.run("user key ann --for kinesis --file b --project shop").success().unwrap_err().stderr;
    assert!(rejected.contains("--project requires"), "{rejected}");
}
