//! A schema registry on loopback.

use std::collections::{HashMap, VecDeque};
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};

use serde_json::{Value, json};

use super::*;

#[derive(Default)]
pub(super) struct State {
    /// By path, without the query.
    pub(super) documents: HashMap<String, Value>,
    /// The next responses, whatever the request. Status 0 closes the connection.
    pub(super) script: VecDeque<(u16, &'static str)>,
    /// The lines of each request.
    pub(super) requests: Vec<Vec<String>>,
}

pub(super) struct Mock {
    pub(super) address: SocketAddr,
    state: Arc<Mutex<State>>,
}

impl Mock {
    pub(super) fn start() -> Mock {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mock = Mock { address: listener.local_addr().unwrap(), state: Arc::default() };
        let state = Arc::downgrade(&mock.state);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let Some(state) = state.upgrade() else { return };
                respond(&stream, &state);
            }
        });
        mock
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub(super) fn table(&self, mode: Mode) -> Table {
        let registry = Some(Registry::new(&format!("http://{}", self.address)).unwrap());
        Table::new(DecodeOptions { mode, registry, columns: Vec::new() })
    }

    /// Registers a schema, and returns a function that puts its id before a payload.
    pub(super) fn register(&self, document: Value) -> impl Fn(&[u8]) -> Vec<u8> + use<> {
        let documents = &mut self.state().documents;
        let id = documents.len() as u32 + 1;
        documents.insert(format!("/schemas/ids/{id}"), document);
        move |payload| [&[0][..], &id.to_be_bytes(), payload].concat()
    }

    pub(super) fn protobuf(&self, text: &str) -> impl Fn(&[u8]) -> Vec<u8> + use<> {
        self.register(json!({"schemaType": "PROTOBUF", "schema": text}))
    }

    pub(super) fn avro(&self, schema: &Value) -> impl Fn(&[u8]) -> Vec<u8> + use<> {
        self.register(json!({"schema": schema.to_string()}))
    }
}

impl Drop for Mock {
    fn drop(&mut self) {
        // The thread exits at its next connection.
        self.state = Arc::default();
        let _ = TcpStream::connect(self.address);
    }
}

fn respond(mut stream: &TcpStream, state: &Mutex<State>) {
    let lines: Vec<_> =
        BufReader::new(stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let Some(path) = lines.first().and_then(|line| line.split([' ', '?']).nth(1)) else { return };
    let mut state = state.lock().unwrap();
    let (status, body) = match (state.script.pop_front(), state.documents.get(path)) {
        (Some((status, body)), _) => (status, body.to_owned()),
        (None, Some(document)) => (200, document.to_string()),
        (None, None) => (404, json!({"error_code": 40403}).to_string()),
    };
    state.requests.push(lines);
    if status > 0 {
        let _ = write!(
            stream,
            "HTTP/1.1 {status} -\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
    }
}
