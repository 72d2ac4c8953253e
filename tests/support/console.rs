//! An HTTP client of the console that sends exactly the headers that a test chooses.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::Arc;

use caudal_harness::wait::{self, PATIENCE};
use caudal_harness::{Broker, Cli};
use rustls::{ClientConfig, ClientConnection, StreamOwned};

/// The password of the users of [`create_user`].
pub const PASSWORD: &str = "pässword & more+1";

/// A part of the login page.
pub const LOGIN_FORM: &str = "type=\"password\"";

#[derive(Clone)]
pub struct Client {
    pub address: SocketAddr,
    tls: Option<Arc<ClientConfig>>,
    headers: Vec<(&'static str, String)>,
}

#[derive(Debug)]
pub struct Response {
    pub status: u16,
    head: String,
    pub body: String,
}

pub trait Io: Read + Write {}

impl<T: Read + Write> Io for T {}

impl Client {
    /// Connects over loopback, also if the broker listens on all addresses.
    pub fn of(broker: &Broker) -> Client {
        let mut address: SocketAddr = crate::http::window(broker).parse().unwrap();
        address.set_ip(Ipv4Addr::LOCALHOST.into());
        Client { address, tls: None, headers: vec![("host", address.to_string())] }
    }

    /// For a secured broker: over TLS, without credentials.
    pub fn anonymous(broker: &Broker) -> Client {
        Client::of(broker).over_tls(broker.key().anonymous())
    }

    /// Logs in with [`PASSWORD`]. It waits until the broker knows the user.
    pub fn session(broker: &Broker, user: &str) -> Client {
        let client = Client::anonymous(broker);
        let login = wait::until("the login succeeds", || {
            wait::that(client.log_in(user, PASSWORD), |login| login.status == 303)
        });
        client.with("cookie", login.cookie())
    }

    pub fn over_tls(self, config: ClientConfig) -> Client {
        Client { tls: Some(Arc::new(config)), ..self }
    }

    /// Adds or replaces a header.
    pub fn with(&self, name: &'static str, value: &str) -> Client {
        let mut client = self.clone();
        client.headers.retain(|(known, _)| *known != name);
        client.headers.push((name, value.to_owned()));
        client
    }

    pub fn get(&self, path: &str) -> Response {
        self.send("GET", path, "")
    }

    /// The pages of a list of records, from this one to the last.
    #[track_caller]
    pub fn pages(&self, path: &str) -> Vec<Response> {
        let mut pages = Vec::new();
        let mut next = Some(path.to_owned());
        while let Some(path) = next {
            let page = self.get(&path);
            assert!(page.status == 200 && pages.len() < 1000, "{page:?}");
            next =
                ["Continue search", "Older records", "Newer records"].iter().find_map(|text| page.link(text));
            pages.push(page);
        }
        pages
    }

    pub fn post(&self, path: &str, fields: &[(&str, &str)]) -> Response {
        self.with("content-type", "application/x-www-form-urlencoded").send("POST", path, &encode(fields))
    }

    /// Loads a form that needs no preview, and applies it with its hidden fields and these.
    pub fn apply(&self, path: &str, fields: &[(&str, &str)]) -> Response {
        let form = self.get(path);
        self.post(path, &[&form.hidden_fields()[..], fields, &[("step", "apply")]].concat())
    }

    pub fn log_in(&self, user: &str, password: &str) -> Response {
        self.post("/ui/login", &[("user", user), ("password", password), ("next", "/ui/topics?page=1")])
    }

    pub fn send(&self, method: &str, path: &str, body: &str) -> Response {
        let mut connection = self.connect();
        connection.write_all((self.head(method, path, body.len()) + body).as_bytes()).unwrap();
        Response::read(&mut BufReader::new(connection))
    }

    pub fn head(&self, method: &str, path: &str, body_bytes: usize) -> String {
        let headers: String =
            self.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        format!("{method} {path} HTTP/1.1\r\n{headers}content-length: {body_bytes}\r\n\r\n")
    }

    pub fn connect(&self) -> Box<dyn Io> {
        let tcp = TcpStream::connect(self.address).unwrap();
        tcp.set_read_timeout(Some(PATIENCE)).unwrap();
        let Some(config) = self.tls.clone() else { return Box::new(tcp) };
        Box::new(StreamOwned::new(ClientConnection::new(config, self.address.ip().into()).unwrap(), tcp))
    }
}

impl Response {
    pub fn read(connection: &mut impl BufRead) -> Response {
        let mut response = Response::read_head(connection);
        assert!(response.read_body(connection), "the body is incomplete: {response:?}");
        response
    }

    pub fn read_head(connection: &mut impl BufRead) -> Response {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert!(connection.read_line(&mut head).unwrap() > 0, "the connection was closed after {head:?}");
        }
        Response { status: head[9..12].parse().unwrap(), head, body: String::new() }
    }

    /// Returns whether the body is complete.
    pub fn read_body(&mut self, connection: &mut impl BufRead) -> bool {
        let mut body = vec![0; self.header("content-length").parse().unwrap_or(0)];
        let is_complete = match self.header("transfer-encoding") {
            "chunked" => read_chunks(connection, &mut body).is_some(),
            _ => connection.read_exact(&mut body).is_ok(),
        };
        self.body = String::from_utf8_lossy(&body).into_owned();
        is_complete
    }

    /// The address of the first visible link with this text.
    pub fn link(&self, text: &str) -> Option<String> {
        let links =
            self.body.split("<a ").skip(1).filter_map(|rest| rest.split_once("</a>")?.0.split_once('>'));
        let mut visible = links.filter(|(attributes, _)| !attributes.contains(" hidden"));
        let (attributes, _) = visible.find(|(_, content)| content.rsplit('>').next() == Some(text))?;
        Some(attributes.split_once("href=\"")?.1.split('"').next()?.replace("&amp;", "&"))
    }

    /// The partition and the offset of each record in a list.
    pub fn places(&self) -> Vec<(i64, i64)> {
        let places = self
            .body
            .split("data-place=\"")
            .skip(1)
            .filter_map(|rest| rest.split_once('"')?.0.split_once('-'));
        places.map(|(partition, offset)| (partition.parse().unwrap(), offset.parse().unwrap())).collect()
    }

    /// The same for a download.
    #[track_caller]
    pub fn downloaded_places(&self) -> Vec<(i64, i64)> {
        assert_eq!(self.status, 200, "{self:?}");
        let records = self.body.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
        records.map(|it| (it["partition"].as_i64().unwrap(), it["offset"].as_i64().unwrap())).collect()
    }

    /// Empty if it is missing.
    pub fn header(&self, name: &str) -> &str {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).unwrap_or_default()
    }

    /// `NAME=VALUE` of the cookie that it sets.
    pub fn cookie(&self) -> &str {
        self.header("set-cookie").split(';').next().unwrap_or_default()
    }

    /// The names and values of the hidden fields in the page.
    pub fn hidden_fields(&self) -> Vec<(&str, &str)> {
        let inputs = self.body.split("<input type=\"hidden\" name=\"").skip(1);
        let parts = inputs.map(|input| input.split('"').collect::<Vec<_>>());
        parts.map(|parts| (parts[0], parts[2])).collect()
    }

    #[track_caller]
    pub fn assert(&self, status: u16, text: &str) {
        assert!(
            self.status == status && self.body.contains(text),
            "expected {status} and {text:?}: {self:?}"
        );
    }
}

/// `None` if the connection ends before the last chunk.
fn read_chunks(connection: &mut impl BufRead, body: &mut Vec<u8>) -> Option<()> {
    loop {
        let mut line = String::new();
        connection.read_line(&mut line).ok()?;
        let size = usize::from_str_radix(line.trim_end(), 16).ok()?;

        let mut chunk = vec![0; size + "\r\n".len()];
        connection.read_exact(&mut chunk).ok()?;
        body.extend(&chunk[..size]);
        if size == 0 {
            return Some(());
        }
    }
}

/// `arguments` are the user's name, and flags of `user create`.
pub fn create_user(operator: &Cli, arguments: &str) {
    operator.input(PASSWORD).ok(("user create --password-stdin", arguments));
}

/// A form or a query.
pub fn encode(fields: &[(&str, &str)]) -> String {
    form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish()
}

/// Waits until the text of a page, with single spaces in place of its tags, contains all of `expected`. Returns that text.
#[track_caller]
pub fn wait_for_words(client: &Client, path: &str, expected: &[&str]) -> String {
    wait::until(&format!("{path} shows {expected:?}"), || {
        let body = client.get(&format!("/ui{path}")).body;
        let texts = body.split('<').filter_map(|part| Some(part.split_once('>')?.1));
        let words = Vec::from_iter(texts.flat_map(str::split_whitespace)).join(" ");
        wait::that(words, |words| expected.iter().all(|part| words.contains(part)))
    })
}

/// Checks that a page of a broker without a cluster key contains a text.
pub fn assert_page(broker: &Broker, path: &str, text: &str) {
    Client::of(broker).get(&format!("/ui{path}")).assert(200, text);
}
