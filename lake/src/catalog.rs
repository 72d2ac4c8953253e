//! A read-only Iceberg REST catalog of the tables in a destination.

use caudal_lake_table::{Error, Lake, NAMESPACE};
use hyper::{Method, StatusCode};
use serde_json::{Value, json};

use crate::http::{Request, Response, response};

/// The routes, as the configuration announces them.
const ENDPOINTS: [&str; 6] = [
    "GET /v1/{prefix}/namespaces",
    "GET /v1/{prefix}/namespaces/{namespace}",
    "HEAD /v1/{prefix}/namespaces/{namespace}",
    "GET /v1/{prefix}/namespaces/{namespace}/tables",
    "GET /v1/{prefix}/namespaces/{namespace}/tables/{table}",
    "HEAD /v1/{prefix}/namespaces/{namespace}/tables/{table}",
];

/// An error response. Clients choose their exception by `kind`.
struct Rejection {
    status: StatusCode,
    kind: &'static str,
    message: String,
}

impl Rejection {
    fn not_found(kind: &'static str, message: String) -> Rejection {
        Rejection { status: StatusCode::NOT_FOUND, kind, message }
    }
}

impl From<Error> for Rejection {
    fn from(error: Error) -> Rejection {
        // The client has not authenticated, and the error can quote a response of the store.
        tracing::warn!("catalog: {error}");
        let status = if error.is_retriable() {
            StatusCode::SERVICE_UNAVAILABLE
        } else {
            StatusCode::INTERNAL_SERVER_ERROR
        };
        let message = "cannot read the destination; see the log of caudal-lake".to_owned();
        Rejection { status, kind: "ServiceFailureException", message }
    }
}

pub(crate) async fn respond(lake: Lake, request: Request) -> Response {
    let (status, body) = match route(&lake, &request).await {
        Ok(_) if request.method() == Method::HEAD => (StatusCode::NO_CONTENT, String::new()),
        Ok(document) => (StatusCode::OK, document.to_string()),
        Err(Rejection { status, kind, message }) => (
            status,
            json!({"error": {"code": status.as_u16(), "type": kind, "message": message}}).to_string(),
        ),
    };
    response(status, "application/json", body)
}

async fn route(lake: &Lake, request: &Request) -> Result<Value, Rejection> {
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        let message = "the catalog of caudal-lake is read-only".to_owned();
        return Err(Rejection { status: StatusCode::FORBIDDEN, kind: "ForbiddenException", message });
    }
    let has_parent = |query: &str| {
        query.split('&').any(|pair| pair.strip_prefix("parent=").is_some_and(|name| !name.is_empty()))
    };
    let path: Vec<&str> = request.uri().path().split('/').filter(|segment| !segment.is_empty()).collect();
    Ok(match path[..] {
        ["v1", "config"] => json!({"defaults": {}, "overrides": {}, "endpoints": ENDPOINTS}),
        ["v1", "namespaces"] if request.uri().query().is_some_and(has_parent) => json!({"namespaces": []}),
        ["v1", "namespaces"] => json!({"namespaces": [[NAMESPACE]]}),
        ["v1", "namespaces", NAMESPACE] => json!({"namespace": [NAMESPACE], "properties": {}}),
        ["v1", "namespaces", NAMESPACE, "tables"] => {
            let tables =
                lake.tables().await?.into_iter().map(|name| json!({"namespace": [NAMESPACE], "name": name}));
            json!({"identifiers": tables.collect::<Vec<_>>()})
        }
        ["v1", "namespaces", namespace, "tables", table] => {
            let version = if namespace == NAMESPACE { lake.load(table).await? } else { None };
            let version = version.ok_or_else(|| {
                Rejection::not_found(
                    "NoSuchTableException",
                    format!("table {namespace}.{table} does not exist"),
                )
            })?;
            let metadata = serde_json::to_value(&version.metadata).map_err(Error::from)?;
            json!({"metadata-location": version.metadata_url(), "metadata": metadata, "config": {}})
        }
        ["v1", "namespaces", other] | ["v1", "namespaces", other, "tables"] => {
            let message = format!("namespace {other} does not exist; all tables are in {NAMESPACE}");
            return Err(Rejection::not_found("NoSuchNamespaceException", message));
        }
        _ => {
            return Err(Rejection::not_found(
                "NotFoundException",
                "no such route; see /v1/config".to_owned(),
            ));
        }
    })
}

#[tokio::test]
async fn the_catalog_changes_nothing_and_serves_nothing_outside_its_tables() {
    let directory = tempfile::tempdir().unwrap();
    // Not valid metadata: loading it would be an error other than 404.
    std::fs::create_dir_all(directory.path().join("metadata")).unwrap();
    std::fs::write(directory.path().join("metadata/v1.metadata.json"), "{}").unwrap();
    let lake = Lake::open(directory.path().to_str().unwrap()).unwrap();
    for (method, path, expected) in [
        ("GET", "/v1/config?warehouse=", 200),
        ("HEAD", "/v1/namespaces/caudal", 204),
        ("GET", "/v1/namespaces/caudal/tables", 200),
        ("GET", "/v1/namespaces/other/tables", 404),
        ("HEAD", "/v1/namespaces/caudal/tables/missing", 404),
        ("GET", "/v1/namespaces/caudal/tables/..", 404),
        ("GET", "/v1/namespaces/caudal/tables/%2e%2e", 404),
        ("POST", "/v1/namespaces/caudal/tables", 403),
        ("DELETE", "/v1/namespaces/caudal", 403),
    ] {
        let request = hyper::Request::builder().method(method).uri(path).body(()).unwrap();
        assert_eq!(respond(lake.clone(), request).await.status(), expected, "{method} {path}");
    }
}
