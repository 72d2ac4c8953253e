//! The checksums of uploads, and responses that must not be misunderstood.

use std::io::Read;

use object_store::aws::AmazonS3ConfigKey;

use super::*;

/// Reads a whole request, sends this response, and returns the request's header lines.
pub(super) fn exchange(server: &TcpListener, status: u16, body: &str, missing_bytes: usize) -> Vec<String> {
    let (stream, _) = server.accept().unwrap();
    let mut reader = BufReader::new(&stream);
    let lines: Vec<_> = (&mut reader).lines().map(Result::unwrap).take_while(|it| !it.is_empty()).collect();
    let length = lines.iter().find_map(|line| line.strip_prefix("content-length: "));
    reader.read_exact(&mut vec![0; length.map_or(0, |it| it.parse().unwrap())]).unwrap();
    let length = body.len() + missing_bytes;
    write!(
        &stream,
        "HTTP/1.1 {status} Status\r\nconnection: close\r\netag: 1\r\ncontent-length: {length}\r\n\r\n{body}"
    )
    .unwrap();
    lines
}

#[test]
fn an_upload_carries_its_checksum_and_is_repeated_if_it_arrives_corrupted() {
    let [s3, gs, az] = URLS;
    let sha256 = "x-amz-content-sha256: 15e2b0d3c33891ebb0f1ef609ec419420c20e320ce94c65fbc8c3312448eb225";
    let md5 = "content-md5: JfnnlDI7RTiF9RgfG2JNCw==";
    for (url, more, header, code, signatures) in [
        (s3, &[][..], sha256, "XAmzContentSHA256Mismatch", 1),
        (gs, &[], "x-goog-hash: crc32c=4waSgw==", "BadDigest", 1),
        (az, &[], md5, "Md5Mismatch", 0),
        (az, &[("AZURE_STORAGE_ACCOUNT_KEY", SECRET)], md5, "Md5Mismatch", 1),
    ] {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let file = open(url, &server, PATIENCE, more).unwrap().join("file");
        let responder = std::thread::spawn(move || {
            [exchange(&server, 400, &format!("<Code>{code}</Code>"), 0), exchange(&server, 200, "", 0)]
        });
        file.write("123456789".into()).unwrap();
        for lines in responder.join().unwrap() {
            assert!(lines.iter().any(|line| line == header), "{url}: {lines:?}");
            assert_eq!(lines.iter().filter(|line| line.starts_with("authorization:")).count(), signatures);
        }
    }
}

/// It only reads the configuration, and creates no client.
#[test]
fn amazon_also_gets_the_checksum_header_that_object_lock_requires() {
    for (name, value, expected) in [
        ("AWS_REGION", "eu-west-1", true),
        ("AWS_ENDPOINT_URL", "https://s3.eu-west-1.amazonaws.com", true),
        ("AWS_ENDPOINT_URL_S3", "https://s3.cn-north-1.amazonaws.com.cn:443/", true),
        ("AWS_ENDPOINT_URL", "http://127.0.0.1:1/s3.amazonaws.com", false),
        ("AWS_ENDPOINT_URL_S3", "http://127.0.0.1:1", false),
    ] {
        let variables = [(name, value), ("AWS_ACCESS_KEY_ID", SECRET), ("AWS_SECRET_ACCESS_KEY", SECRET)];
        let settings =
            Settings::new(variables.into_iter().map(|(name, it)| (name.into(), it.into())), PATIENCE);
        let checksum = settings.s3(false).unwrap().get_config_value(&AmazonS3ConfigKey::Checksum);
        assert_eq!(checksum.is_some(), expected, "{value}");
    }
}

#[test]
fn a_404_from_a_credential_endpoint_is_not_a_missing_object() {
    let (server, token) =
        (TcpListener::bind("127.0.0.1:0").unwrap(), tempfile::NamedTempFile::new().unwrap());
    let endpoint = format!("http://{}", server.local_addr().unwrap());
    let amazon = [
        ("AWS_ACCESS_KEY_ID", ""),
        ("AWS_SECRET_ACCESS_KEY", ""),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &endpoint),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token.path().to_str().unwrap()),
        ("AWS_METADATA_ENDPOINT", &endpoint),
    ];
    let azure = [
        ("AZURE_STORAGE_SAS_TOKEN", ""),
        ("AZURE_CLIENT_ID", "client"),
        ("AZURE_CLIENT_SECRET", SECRET),
        ("AZURE_TENANT_ID", "tenant"),
        ("AZURE_AUTHORITY_HOST", &endpoint),
        ("AZURE_MSI_ENDPOINT", &endpoint),
    ];
    let roots = [(URLS[0], &amazon[..]), (URLS[2], &azure)]
        .map(|(url, more)| open(url, &server, PATIENCE, more).unwrap());
    let bucket = open(URLS[0], &server, PATIENCE, &[]).unwrap();
    let responder = std::thread::spawn(move || (0..9).for_each(|_| drop(exchange(&server, 404, "", 0))));
    for root in roots {
        let (read, range) = (root.read().map(drop), root.read_range(0..1).map(drop));
        for result in [read, range, root.list().map(drop), root.delete(&["file".into()])] {
            let error = result.unwrap_err();
            assert_eq!(error.kind(), ErrorKind::PermissionDenied, "{root}: {error}");
            assert!(error.to_string().contains("cannot get credentials"), "{root}: {error}");
        }
    }
    assert_eq!(bucket.read().unwrap_err().kind(), ErrorKind::NotFound);
    responder.join().unwrap();
}

#[test]
fn a_truncated_listing_is_an_error_that_a_longer_timeout_does_not_prevent() {
    for url in URLS {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let root = open(url, &server, PATIENCE, &[]).unwrap();
        let responder = std::thread::spawn(move || exchange(&server, 200, "<ListBucketResult>", 100));
        let error = root.list().unwrap_err();
        assert!(error.to_string().contains("cut short") && !is_outage(&error), "{url}: {error}");
        assert_eq!(error.kind(), ErrorKind::NotConnected);
        responder.join().unwrap();
    }
}

#[test]
fn a_write_that_conflicts_with_an_unfinished_one_is_repeated() {
    for code in ["ConditionalRequestConflict", "OperationAborted"] {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let file = open(URLS[0], &server, PATIENCE, &[]).unwrap().join("file");
        let responder = std::thread::spawn(move || {
            exchange(&server, 409, &format!("<Code>{code}</Code>"), 0);
            exchange(&server, 200, "", 0)
        });
        file.write_new("text".into()).unwrap();
        assert!(responder.join().unwrap().contains(&"if-none-match: *".to_owned()), "{code}");
    }
}

#[tokio::test]
async fn the_checksum_of_an_upload_covers_all_its_parts() {
    use object_store::ObjectStoreExt;
    for (url, access, header) in [
        (URLS[1], Access::Google(None), "x-goog-hash: crc32c=4waSgw=="),
        (
            "abfss://bucket@account.dfs.core.windows.net",
            Access::Azure(None),
            "content-md5: JfnnlDI7RTiF9RgfG2JNCw==",
        ),
    ] {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = settings(&server, PATIENCE, &[]).connect(url, access).unwrap();
        let responder = std::thread::spawn(move || exchange(&server, 200, "", 0));
        let parts = ["1234", "", "56789"].into_iter().map(bytes::Bytes::from);
        client.put(&"file".into(), parts.collect()).await.unwrap();
        assert!(responder.join().unwrap().contains(&header.to_owned()), "{url}");
    }
}

/// The server is both the proxy and the endpoint. Only a proxy receives an absolute URL.
#[test]
fn the_proxy_variables_of_the_library_apply_only_on_request() {
    for name in ["AWS_PROXY_URL", "http_proxy", "ALL_PROXY"] {
        for is_requested in [false, true] {
            let server = TcpListener::bind("127.0.0.1:0").unwrap();
            let proxy = format!("http://user:password@{}", server.local_addr().unwrap());
            let mut settings = settings(&server, PATIENCE, &[(name, &proxy)]);
            if is_requested {
                settings = settings.with_library_defaults();
            }
            let responder = std::thread::spawn(move || exchange(&server, 200, "", 0));
            Location::open(Path::new(URLS[0]), &settings).unwrap().write("text".into()).unwrap();
            let lines = responder.join().unwrap();
            assert_eq!(lines[0].starts_with("PUT http://"), is_requested, "{name}");
            assert_eq!(lines.iter().any(|line| line.starts_with("proxy-authorization")), is_requested);
        }
    }
}
