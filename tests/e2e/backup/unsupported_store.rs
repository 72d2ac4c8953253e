//! A store that lacks a feature is named as the cause before any records are uploaded.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{self, Receiver};

use super::*;

/// An S3 endpoint that responds to the lines of a request's head. Returns its URL, and the first line of each request.
fn store(mut respond: impl FnMut(&[String]) -> (u16, String) + Send + 'static) -> (String, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let (sender, requests) = mpsc::sync_channel(100);
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map(Result::unwrap) {
            let lines = read_request(&stream);
            let (status, body) = respond(&lines);
            sender.send(lines[0].clone()).unwrap();
            let head = format!("connection: close\r\netag: 1\r\ncontent-length: {}", body.len());
            write!(stream, "HTTP/1.1 {status} Status\r\n{head}\r\n\r\n{body}").unwrap();
        }
    });
    (endpoint, requests)
}

fn error(status: u16, code: &str) -> (u16, String) {
    (status, format!("<Error><Code>{code}</Code></Error>"))
}

fn listing(keys: &[String]) -> (u16, String) {
    let object = |key: &String| {
        format!(
            "<Contents><Key>{key}</Key><Size>0</Size><LastModified>2027-01-01T00:00:00Z</LastModified></Contents>"
        )
    };
    (200, format!("<ListBucketResult>{}</ListBucketResult>", keys.iter().map(object).collect::<String>()))
}

fn back_up(site: &Site, endpoint: &str) -> caudal_harness::Output {
    let cli = site.env("AWS_ENDPOINT_URL", endpoint).env("AWS_ALLOW_HTTP", "true");
    let cli = cli.env("AWS_ACCESS_KEY_ID", "dummy").env("AWS_SECRET_ACCESS_KEY", "dummy");
    cli.run("backup create s3://bucket/prod --timeout 100s")
}

/// Returns the lines of the head, and discards the body.
fn read_request(stream: &TcpStream) -> Vec<String> {
    let mut reader = BufReader::new(stream);
    let lines: Vec<_> =
        (&mut reader).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
    let length = lines.iter().find_map(|line| line.strip_prefix("content-length: "));
    reader.read_exact(&mut vec![0; length.map_or(0, |length| length.parse().unwrap())]).unwrap();
    lines
}

#[test]
fn a_store_without_conditional_writes_is_rejected_before_the_upload() {
    let site = Site::start();
    site.ok("topic create t");
    site.input("a\n").ok("produce t");

    for (header, status, code, expected) in [
        ("if-none-match", 501, "NotImplemented", "does not support conditional writes"),
        ("if-none-match", 400, "NotImplemented", "does not support conditional writes"),
        ("if-none-match", 400, "InvalidArgument", "does not support conditional writes"),
        ("x-amz-content-sha256", 501, "NotImplemented", "does not implement the request"),
        ("x-amz-content-sha256", 400, "InvalidArgument", "rejected the request"),
    ] {
        let (endpoint, requests) = store(move |lines| match lines[0].starts_with("PUT") {
            true if lines.iter().any(|line| line.starts_with(header)) => error(status, code),
            true => (200, String::new()),
            false => listing(&[]),
        });
        back_up(&site, &endpoint).assert_fails(1, &format!("{expected} ({status} {code}"));
        for write in requests.try_iter().filter(|line| line.starts_with("PUT")) {
            assert_eq!(write, "PUT /bucket/prod/manifests/.keep HTTP/1.1");
        }
    }
}

#[test]
fn a_backup_that_may_not_delete_its_lock_fails_instead_of_waiting_for_itself() {
    let site = Site::start();
    site.ok("topic create t");

    // The previous run could not delete its claim either.
    let mut claims = vec!["prod/locks/earlier.claim".to_owned()];
    let (endpoint, _requests) = store(move |lines| {
        let words: Vec<_> = lines[0].split(' ').collect();
        match words[0] {
            "PUT"
                if words[1].ends_with(".keep")
                    && lines.iter().any(|line| line.starts_with("if-none-match")) =>
            {
                error(412, "PreconditionFailed")
            }
            "PUT" => {
                claims.extend(
                    words[1]
                        .strip_prefix("/bucket/")
                        .filter(|key| key.ends_with(".claim"))
                        .map(str::to_owned),
                );
                (200, String::new())
            }
            "GET" if words[1].contains("locks") => listing(&claims),
            "GET" => listing(&[]),
            _ => error(403, "AccessDenied"),
        }
    });
    back_up(&site, &endpoint).assert_fails(1, "cannot delete a lock");
}
