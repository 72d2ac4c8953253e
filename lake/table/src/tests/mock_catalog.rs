//! A REST catalog on the loopback interface. Like a real one, it checks only the requirements that a commit names.

use std::convert::Infallible;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use iceberg::spec::{FormatVersion, SortOrder, TableMetadataBuilder, UnboundPartitionSpec};
use iceberg::{TableRequirement, TableUpdate};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use uuid::Uuid;

use super::faulty::{Fault, Faulty};
use super::world::World;
use crate::store::{Store, file_name};
use crate::{CatalogOptions, Lake, Version};

pub(super) type Request = hyper::Request<Bytes>;
pub(super) type Response = (u16, Value);

/// Serves HTTP until the test ends, and returns the URL.
pub(super) fn serve<F: Future<Output = Response> + Send>(
    respond: impl Fn(Request) -> F + Clone + Send + 'static,
) -> String {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let listener = tokio::net::TcpListener::from_std(listener).unwrap();
    let service = service_fn(move |request: hyper::Request<Incoming>| {
        let respond = respond.clone();
        async move {
            let (head, body) = request.into_parts();
            let body = body.collect().await.map(|body| body.to_bytes()).unwrap_or_default();
            let response = respond(Request::from_parts(head, body));
            let (status, body) = response.await;
            let response = hyper::Response::builder().status(status).header("ETag", "1");
            Ok::<_, Infallible>(response.body(Full::new(Bytes::from(body.to_string()))).unwrap())
        }
    });
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let service = service.clone();
            tokio::spawn(async move {
                http1::Builder::new().serve_connection(TokioIo::new(stream), service).await
            });
        }
    });
    url
}

pub(super) fn rejection(status: u16, kind: &str, message: &str) -> Response {
    (status, json!({"error": {"code": status, "type": kind, "message": message}}))
}

pub(super) fn options(url: String) -> CatalogOptions {
    let (namespace, warehouse) = ("a.b".to_owned(), Some("w/1".to_owned()));
    CatalogOptions { url, namespace, warehouse, chooses_locations: true, ..CatalogOptions::default() }
}

/// A lake whose requests go to `proxy`, which may pass them on to the catalog.
pub(super) fn behind<F: Future<Output = Response> + Send>(
    world: &World,
    proxy: impl Fn(MockCatalog, Request) -> F + Clone + Send + 'static,
) -> Lake {
    let catalog = world.catalog();
    Lake::at(catalog.root.clone())
        .with_catalog(options(serve(move |request| proxy(catalog.clone(), request))))
        .unwrap()
}

fn parse<T: DeserializeOwned>(value: &Value) -> T {
    serde_json::from_str(&value.to_string()).unwrap()
}

/// A catalog may assign any field ids to a new table.
fn reverse_ids(value: &mut Value, last: i64) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| reverse_ids(item, last)),
        Value::Object(members) => members.iter_mut().for_each(|(key, member)| match key.as_str() {
            "id" | "element-id" | "source-id" => *member = (last + 1 - member.as_i64().unwrap()).into(),
            _ => reverse_ids(member, last),
        }),
        _ => {}
    }
}

/// Its state is in the store, whose operations never yield, so each request is atomic.
#[derive(Clone)]
pub(super) struct MockCatalog {
    root: Store,
}

impl MockCatalog {
    pub(super) fn new(root: Store) -> MockCatalog {
        MockCatalog { root }
    }

    /// To the connection, each POST looks like the creation of a version.
    pub(super) fn serve(self, connection: Faulty) -> CatalogOptions {
        options(serve(move |request| self.clone().respond_through(connection.clone(), request)))
    }

    async fn respond_through(self, connection: Faulty, request: Request) -> Response {
        let (method, path) =
            if request.method() == "POST" { ("put", "next.metadata.json") } else { ("get", "catalog") };
        let timeout = (504, Value::Null);
        let Ok(fault) = connection.begin(method, &path.into()).await else { return timeout };
        let response = self.respond(&request).await;
        match fault {
            None => response,
            Some(Fault::Repeated) => self.respond(&request).await,
            Some(_) => timeout,
        }
    }

    pub(super) async fn respond(&self, request: &Request) -> Response {
        let body: Value = serde_json::from_slice(request.body()).unwrap_or_default();
        let (uri, marker) = (request.uri().to_string(), self.root.file("namespace"));
        let name = body["name"].as_str().unwrap_or(file_name(&uri));
        let (has_namespace, table) = (self.root.get(&marker).await.is_ok(), self.get(name).await);
        match (uri.trim_start_matches("/v1/p%7C1/namespaces/a%1Fb"), table) {
            ("/v1/config?warehouse=w%2F1", _) => {
                (200, json!({"defaults": {}, "overrides": {"prefix": "p%7C1"}}))
            }
            ("/v1/p%7C1/namespaces", _) => {
                if body["namespace"] == json!(["a", "b"]) {
                    self.root.put(&marker, "").await.unwrap();
                }
                (200, body)
            }
            _ if !has_namespace => rejection(404, "NoSuchNamespaceException", "no such namespace"),
            ("", _) => (200, json!({})),
            ("/tables" | "/register", Some(_)) => rejection(409, "AlreadyExistsException", name),
            ("/tables", None) if body.is_object() => self.create(name, &body).await,
            ("/register", None) => {
                let content = self.root.get(body["metadata-location"].as_str().unwrap()).await.unwrap();
                self.put(name, serde_json::from_slice(&content).unwrap()).await
            }
            (list, _) if !list.starts_with("/tables/") => {
                self.page(list.rsplit('=').next().unwrap().parse().unwrap_or(0)).await
            }
            (_, None) => rejection(404, "NoSuchTableException", name),
            (_, Some(_)) if body.is_object() => self.commit(&body).await,
            (_, Some(table)) => (200, json!({"metadata-location": table.url, "metadata": table.metadata})),
        }
    }

    async fn page(&self, index: usize) -> Response {
        let entries = self.root.child("catalog").list().await.unwrap();
        let next = (index + 1 < entries.len()).then(|| (index + 1).to_string());
        let table = json!({"namespace": ["a", "b"], "name": file_name(&entries[index].url)});
        (200, json!({"identifiers": [table], "next-page-token": next}))
    }

    async fn create(&self, name: &str, body: &Value) -> Response {
        let mut properties = body["properties"].clone();
        assert_eq!(properties.as_object_mut().unwrap().remove("format-version").unwrap(), "2");
        let location = body["location"]
            .as_str()
            .map_or_else(|| self.root.file(&format!("caudal/{name}")), str::to_owned);
        let (spec, order) =
            (parse::<UnboundPartitionSpec>(&body["partition-spec"]), SortOrder::unsorted_order());
        let new = TableMetadataBuilder::new(
            parse(&body["schema"]),
            spec,
            order,
            location,
            FormatVersion::V2,
            parse(&properties),
        );
        let mut metadata = json!(new.unwrap().build().unwrap().metadata);
        let last = metadata["last-column-id"].as_i64().unwrap();
        reverse_ids(&mut metadata, last);
        self.put(name, metadata).await
    }

    async fn commit(&self, body: &Value) -> Response {
        let name = body["identifier"]["name"].as_str().unwrap();
        let base = self.get(name).await.unwrap().metadata;
        let requirements: Vec<TableRequirement> = parse(&body["requirements"]);
        if let Err(error) = requirements.iter().try_for_each(|requirement| requirement.check(Some(&base))) {
            return rejection(409, "CommitFailedException", error.message());
        }
        let mut updates = parse::<Vec<TableUpdate>>(&body["updates"]).into_iter();
        match updates
            .try_fold(base.into_builder(None), |next, update| update.apply(next))
            .and_then(|next| next.build())
        {
            Ok(next) => self.put(name, json!(next.metadata)).await,
            Err(error) => rejection(400, "ValidationException", error.message()),
        }
    }

    fn entry(&self, name: &str) -> String {
        self.root.file(&format!("catalog/{name}"))
    }

    pub(super) async fn get(&self, name: &str) -> Option<Version> {
        let content = self.root.get(&self.entry(name)).await.ok()?;
        let (url, metadata) = serde_json::from_slice(&content).unwrap();
        Some(Version { number: 0, metadata, url, content })
    }

    pub(super) async fn put(&self, name: &str, metadata: Value) -> Response {
        let url = Uuid::new_v4().to_string();
        self.root.put(&self.root.file("namespace"), "").await.unwrap();
        self.root.put(&self.entry(name), json!([url, metadata]).to_string()).await.unwrap();
        (200, json!({"metadata-location": url, "metadata": metadata}))
    }

    /// Drops a table without its files.
    pub(super) async fn remove(&self, name: &str) {
        self.root.delete(&self.entry(name)).await.unwrap();
    }
}
