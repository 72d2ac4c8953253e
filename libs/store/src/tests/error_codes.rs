//! Which responses are retried, and what an error says about the others.

use super::requests::exchange;
use super::*;

/// Opens a bucket whose credentials come from the same server. STS and Entra share that code path, but STS requires TLS.
fn with_credentials_from(server: &TcpListener, token: &Path) -> Location {
    let endpoint = format!("http://{}", server.local_addr().unwrap());
    let variables = [
        ("AWS_ACCESS_KEY_ID", ""),
        ("AWS_SECRET_ACCESS_KEY", ""),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &endpoint),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token.to_str().unwrap()),
        ("AWS_METADATA_ENDPOINT", &endpoint),
    ];
    open(URLS[0], server, PATIENCE, &variables).unwrap()
}

/// The error of a write to which the server sends these responses. Each but the last must be retried.
fn error_after(server: TcpListener, root: &Location, responses: Vec<(u16, String)>) -> String {
    // It is not joined: if the client gives up early, it waits for ever.
    std::thread::spawn(move || {
        for (status, body) in responses {
            exchange(&server, status, &body, 0);
        }
    });
    let error = root.write("text".into()).unwrap_err();
    let text = format!("{error} {error:?}");
    assert!(!text.contains(SECRET), "{text}");
    text
}

fn xml(code: &str) -> String {
    format!("<ErrorResponse><Error><Code>{code}</Code><Message>{SECRET}</Message></Error></ErrorResponse>")
}

#[test]
fn throttling_is_retried_whatever_its_status() {
    let token = tempfile::NamedTempFile::new().unwrap();
    for (is_for_credentials, status, body) in [
        (true, 400, xml("Throttling")),
        (true, 400, xml("IDPCommunicationError")),
        (true, 400, r#"{"code": "ThrottlingException"}"#.to_owned()),
        (true, 400, r#"{"error": "temporarily_unavailable"}"#.to_owned()),
        (false, 400, xml("KMS.ThrottlingException")),
        (false, 403, xml("RequestThrottled")),
        (false, 509, String::new()),
    ] {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let root = match is_for_credentials {
            true => with_credentials_from(&server, token.path()),
            false => open(URLS[0], &server, PATIENCE, &[]).unwrap(),
        };
        let error = error_after(server, &root, vec![(status, body.clone()), (400, xml("Final"))]);
        assert!(error.contains("(400 Final)"), "{body}: {error}");
    }
}

#[test]
fn an_error_keeps_its_code_and_nothing_else_of_the_body() {
    let token = tempfile::NamedTempFile::new().unwrap();
    let entra = r#"{"error": "invalid_client", "error_description": "AADSTS7000215: Invalid secret $"}"#;
    for (is_for_credentials, body, expected) in [
        (false, xml("KMS.DisabledException"), "encryption key (400 KMS.DisabledException)"),
        (true, xml("InvalidIdentityToken"), "(400 InvalidIdentityToken)"),
        (true, entra.to_owned(), "(400 invalid_client AADSTS7000215)"),
        (true, r#"{"error": "invalid_grant", "error_description": "$"}"#.to_owned(), "(400 invalid_grant)"),
        (
            true,
            r#"{"error": {"code": 400, "message": "$", "status": "ABORTED"}}"#.to_owned(),
            "(400 ABORTED)",
        ),
        (true, r#"{"error": "the token $ is wrong"}"#.to_owned(), "(400 Bad Request)"),
        (true, r#"{"error": "AADSTS$.$.$.$"}"#.to_owned(), "(400 Bad Request)"),
        (false, xml("$.$.$.$"), "(400 Bad Request)"),
    ] {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let root = match is_for_credentials {
            true => with_credentials_from(&server, token.path()),
            false => open(URLS[0], &server, PATIENCE, &[]).unwrap(),
        };
        let error = error_after(server, &root, vec![(400, body.replace('$', SECRET))]);
        assert!(error.contains(expected), "{body}: {error}");
    }
}

#[test]
fn the_check_of_conditional_writes_blames_them_only_if_plain_writes_work() {
    for (statuses, expected) in [
        (&[200, 412][..], None),
        (&[200, 200], Some(ErrorKind::Unsupported)),
        (&[412], None),
        (&[501, 200], Some(ErrorKind::Unsupported)),
        (&[501, 501], Some(ErrorKind::Other)),
    ] {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let root = open(URLS[0], &server, PATIENCE, &[]).unwrap();
        std::thread::spawn(move || {
            for status in statuses {
                exchange(&server, *status, "", 0);
            }
        });
        assert_eq!(root.check_conditional_writes().err().map(|error| error.kind()), expected, "{statuses:?}");
    }
}
