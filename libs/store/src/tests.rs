//! Directories and buckets behave alike, and the errors of each provider are clear and free of secrets.

mod error_codes;
mod requests;

use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::limits::BUFFER_BYTES;
use super::url::Url;
use super::*;

/// Valid base64, as Azure requires.
const SECRET: &str = "DummySecretDummy";
const PATIENCE: Duration = Duration::from_secs(120);
const URLS: [&str; 3] = ["s3://bucket/prefix", "gs://bucket/prefix", "az://bucket/prefix"];

fn on_both(test: impl Fn(&Location)) {
    let directory = tempfile::tempdir().unwrap();
    test(&Location::directory(directory.path()));
    test(&Location::in_memory(PATIENCE).unwrap());
}

fn listed(root: &Location) -> Vec<String> {
    root.list().unwrap().iter().map(|entry| format!("{} {}", entry.name, entry.bytes)).collect()
}

#[test]
fn files_are_written_listed_and_deleted() {
    on_both(|root| {
        for name in ["1/a/x", "1/b", "10/c"] {
            root.join(name).write_new("old".into()).unwrap();
        }
        root.join("1/b").write_new("old".into()).unwrap();
        assert_eq!(root.join("1/b").write_new("other".into()).unwrap_err().kind(), ErrorKind::AlreadyExists);
        NewFile::create(&root.join("1")).unwrap().write(b"abandoned").unwrap();
        assert_eq!(listed(&root.join("1")), ["a/x 3", "b 3"]);
        root.delete(&["1/a/x", "1/b", "missing/file"].map(str::to_owned)).unwrap();
        assert_eq!(root.names().unwrap(), ["10"]);
        assert_eq!(root.join("1/b").read().unwrap_err().kind(), ErrorKind::NotFound);
        assert!(listed(&root.join("1")).is_empty());
    });
}

#[test]
fn files_of_any_size_are_read_back_in_parts() {
    on_both(|root| {
        for repeats in [BUFFER_BYTES / 7 + 1, 30_000, 0] {
            let bytes = b"1234567".repeat(repeats);
            let mut new = NewFile::create(root).unwrap();
            bytes.chunks(100_000).for_each(|part| new.write(part).unwrap());
            new.finish("file").unwrap();
            let (file, mut read) =
                (OpenFile::open(&root.join("file"), bytes.len() as u64).unwrap(), Vec::new());
            file.scan(|part| read.extend_from_slice(part)).unwrap();
            assert!(read == bytes);
            assert!(file.read_at(&mut [0; 2], bytes.len().saturating_sub(1) as u64).is_err());
        }
    });
}

#[test]
fn a_range_ends_with_its_file() {
    on_both(|root| {
        root.join("file").write("0123456789".into()).unwrap();
        for (range, expected) in [(2..5, "234"), (8..1 << 40, "89"), (10..12, ""), (20..30, ""), (3..3, "")] {
            assert_eq!(root.join("file").read_range(range).unwrap(), expected);
        }
        assert_eq!(root.join("missing").read_range(0..1).unwrap_err().kind(), ErrorKind::NotFound);
    });
}

#[test]
fn a_listing_continues_after_any_name() {
    let names = ["1-a/x", "1/0-claim", "1/00/1-a", "1/00/2-a", "1/01/0-a", "10", "2/0-claim"];
    on_both(|root| {
        let root = root.shared();
        names.iter().for_each(|name| root.join(name).write("".into()).unwrap());
        for after in names.into_iter().chain(["", "1", "1/", "1/00/1", "1/00/1~", "1/00/1.", "3"]) {
            let listed: Vec<_> =
                root.list_after(after).unwrap().into_iter().map(|entry| entry.name).collect();
            assert_eq!(listed, names.into_iter().filter(|name| *name > after).collect::<Vec<_>>(), "{after}");
        }
    });
}

#[test]
fn threads_write_and_delete_in_one_shared_directory() {
    on_both(|root| {
        let directory = &root.shared().join("a/b");
        std::thread::scope(|scope| {
            for name in ["1", "2", "3", "4"] {
                scope.spawn(move || {
                    for _ in 0..20 {
                        directory.join(name).write(name.into()).unwrap();
                        assert_eq!(directory.join(name).read().unwrap(), name);
                        assert!(root.list().unwrap().iter().all(|it| it.name.len() == 5 && it.bytes == 1));
                        directory.delete(&[name.to_owned()]).unwrap();
                    }
                });
            }
        });
        assert!(root.names().unwrap().is_empty());
    });
}

#[test]
fn a_missing_mount_is_neither_created_nor_taken_for_an_empty_directory() {
    let directory = tempfile::tempdir().unwrap();
    let root = Location::directory(directory.path().join("mount")).shared();
    let file = root.join("a/file");
    let (read, range) = (file.read().map(drop), file.read_range(0..1).map(drop));
    for result in [file.write("x".into()), read, range, root.list().map(drop), root.delete(&["a".to_owned()])]
    {
        assert!(result.unwrap_err().to_string().contains("mount it"));
    }
    assert!(!root.path().exists());
}

#[test]
fn a_write_deletes_only_the_abandoned_files_of_other_writers() {
    let directory = tempfile::tempdir().unwrap();
    let staging = directory.path().join(shared::STAGING);
    std::fs::create_dir(&staging).unwrap();
    std::fs::write(staging.join("active"), "").unwrap();
    std::fs::File::create(staging.join("abandoned")).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    Location::directory(directory.path()).shared().join("file").write("x".into()).unwrap();
    assert_eq!(Location::directory(staging).names().unwrap(), ["active"]);
}

#[test]
fn a_lock_excludes_other_writers_until_its_last_location_is_dropped() {
    on_both(|root| {
        let file = root.lock().unwrap().join("file");
        assert_eq!(root.lock().unwrap_err().kind(), ErrorKind::WouldBlock);
        file.write("text".into()).unwrap();
        drop(file);
        root.lock().unwrap();
    });
}

#[test]
fn a_writer_whose_lease_was_taken_over_changes_nothing() {
    let root = Location::in_memory(Duration::ZERO).unwrap();
    let old = root.lock().unwrap().join("data");
    root.lock().unwrap().join("data/kept").write("new".into()).unwrap();
    assert!(old.join("kept").write("stale".into()).is_err());
    assert!(old.join("other").write_new("stale".into()).is_err());
    assert!(old.delete(&["kept".to_owned()]).is_err());
    assert_eq!(listed(&old), ["kept 3"]);
}

/// Opens a URL with the endpoints of all providers at a local server.
fn open(
    url: &str,
    server: &TcpListener,
    timeout: Duration,
    more: &[(&str, &str)],
) -> Result<Location, OpenError> {
    Location::open(Path::new(url), &settings(server, timeout, more))
}

fn settings(server: &TcpListener, timeout: Duration, more: &[(&str, &str)]) -> Settings {
    let endpoint = format!("http://{}", server.local_addr().unwrap());
    let signature = format!("sig={SECRET}");
    let variables = [
        ("AWS_ENDPOINT_URL", &*endpoint),
        ("AWS_ALLOW_HTTP", "true"),
        ("AWS_ACCESS_KEY_ID", SECRET),
        ("AWS_SECRET_ACCESS_KEY", SECRET),
        ("GOOGLE_BASE_URL", &endpoint),
        ("GOOGLE_ALLOW_HTTP", "true"),
        ("GOOGLE_BEARER_TOKEN", SECRET),
        ("AZURE_STORAGE_ENDPOINT", &endpoint),
        ("AZURE_ALLOW_HTTP", "true"),
        ("AZURE_STORAGE_ACCOUNT_NAME", "account"),
        ("AZURE_STORAGE_SAS_TOKEN", &signature),
    ];
    let variables =
        variables.iter().filter(|(name, _)| more.iter().all(|(other, _)| name != other)).chain(more);
    Settings::new(variables.map(|&(name, it)| (name.into(), it.into())), timeout)
}

/// Responds with an error that repeats the request, as S3 does for a wrong signature.
fn respond(server: &TcpListener, status: u16, code: &str) {
    let (mut stream, _) = server.accept().unwrap();
    let request: String =
        BufReader::new(&stream).lines().map(Result::unwrap).take_while(|it| !it.is_empty()).collect();
    let body = format!("<Error><Code>{code}</Code><Message>{request}</Message></Error>");
    write!(
        stream,
        "HTTP/1.1 {status} Error\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    )
    .unwrap();
    assert!(request.contains(SECRET));
}

#[test]
fn a_request_is_retried_until_it_is_rejected_and_its_error_contains_no_secret() {
    for url in URLS {
        for (status, code, expected) in [
            (403, "SignatureDoesNotMatch", "denied access (403 SignatureDoesNotMatch)"),
            (404, "NoSuchBucket", "the bucket does not exist"),
            (404, "Unknown", "the bucket does not exist"),
            (301, "PermanentRedirect", "region"),
        ] {
            let server = TcpListener::bind("127.0.0.1:0").unwrap();
            let root = open(url, &server, PATIENCE, &[]).unwrap();
            let responder = std::thread::spawn(move || {
                respond(&server, 503, "SlowDown");
                respond(&server, status, code);
            });
            let error = root.names().unwrap_err();
            let text = format!("{error} {error:?} {root:?}");
            assert!(text.contains(expected) && !text.contains(SECRET), "{url}: {text}");
            assert_ne!(error.kind(), ErrorKind::NotFound);
            responder.join().unwrap();
        }
    }
}

#[test]
fn a_server_that_never_responds_is_unavailable() {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    for url in URLS {
        let root = open(url, &server, Duration::from_millis(20), &[]).unwrap();
        for result in [
            root.read().map(drop),
            root.list().map(drop),
            root.write_new("text".into()),
            root.delete(&["file".into()]),
        ] {
            let error = result.unwrap_err();
            assert!(
                error.kind() == ErrorKind::NotConnected
                    && is_outage(&error)
                    && !error.to_string().contains(SECRET),
                "{url}: {error}"
            );
        }
    }
}

#[test]
fn invalid_urls_and_settings_are_rejected_without_being_repeated() {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let [s3, gs, az] = URLS;
    for (url, name, value, expected) in [
        (s3, "AWS_SECRET_ACCESS_KEY", "", "no credentials"),
        (gs, "GOOGLE_BEARER_TOKEN", "", "no credentials"),
        (az, "AZURE_STORAGE_SAS_TOKEN", "", "no credentials"),
        (az, "AZURE_STORAGE_ACCOUNT_NAME", "", "is not set"),
        (s3, "AWS_ENDPOINT_URL", "127.0.0.1:1", "must be a URL"),
        (s3, "AWS_ENDPOINT_URL", "http://127.0.0.1:99999", "must be a URL"),
        (s3, "AWS_ENDPOINT_URL", "http://user:$@127.0.0.1:1", "must be a URL"),
        (s3, "AWS_SESSION_TOKEN", "$\n$", "control character"),
        (s3, "AWS_REGION", "two words", "not a valid name"),
        (gs, "GOOGLE_SERVICE_ACCOUNT", "key-$", "GOOGLE_SERVICE_ACCOUNT"),
        (gs, "GOOGLE_SERVICE_ACCOUNT_KEY", "\"$\"", "invalid"),
        ("s3://user:$/$@bucket", "", "", "environment variables"),
        ("az://bucket/prefix?sig=$", "", "", "environment variables"),
        ("sftp://user:$@127.0.0.1", "", "", "sftp:// URLs are not supported"),
        ("s3:/bucket", "", "", "s3://BUCKET/PREFIX"),
        ("s3://", "", "", "s3://BUCKET/PREFIX"),
        ("gs://bucket/../other", "", "", "gs://BUCKET/PREFIX"),
    ] {
        let opened =
            open(&url.replace('$', SECRET), &server, PATIENCE, &[(name, &value.replace('$', SECRET))]);
        let error = opened.unwrap_err().to_string();
        assert!(error.contains(expected) && !error.contains(SECRET), "{url} {name}: {error}");
    }
    let unencrypted = open(s3, &server, PATIENCE, &[("AWS_ALLOW_HTTP", "")]).unwrap();
    assert!(unencrypted.names().unwrap_err().to_string().contains("AWS_ALLOW_HTTP=true"));
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_url_is_never_taken_for_a_path(text in "(s3|S3|gs|az|file|https)://?[a-c/]{0,4}[a-c/.:@?% é]{0,6}") {
        let relative = format!("./{text}");
        prop_assert!(url_scheme(Path::new(&relative)).is_none());
        if let Ok(url) = Url::parse(Path::new(&text)) {
            let url = url.unwrap();
            prop_assert!(text[5..].starts_with(url.bucket) && text.trim_end_matches('/').ends_with(url.prefix.as_ref()));
        }
    }
}
