//! A client for one namespace of an Iceberg REST catalog.

mod auth;
mod backoff;
mod config;
mod http;
mod sigv4;

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use iceberg::spec::{MAIN_BRANCH, TableMetadata};
use iceberg::{TableRequirement, TableUpdate};
use reqwest::StatusCode;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::OnceCell;
use url::form_urlencoded::byte_serialize;

pub(crate) use self::sigv4::is_aws_name;
use crate::error::Error;
use crate::lake::is_table_name;
use crate::store::open::environment;
use crate::version::Version;
use auth::Session;
pub use auth::{Credentials, Secret};
pub(crate) use backoff::Backoff;
pub(crate) use config::TableConfig;
use config::{Properties, StorageCredential, overlay};
pub use http::CatalogError;

/// How to reach a REST catalog.
#[derive(Debug, Clone, Default)]
pub struct CatalogOptions {
    /// The base URL, without `/v1`.
    pub url: String,
    /// The warehouse, if the server has several.
    pub warehouse: Option<String>,
    /// The namespace of the tables. Dots separate its levels.
    pub namespace: String,
    /// A PEM file with the certificate authorities to trust in addition to those of the system.
    pub ca_file: Option<PathBuf>,
    /// Whether credentials may be sent to another machine without encryption.
    pub allow_http: bool,
    /// How to authenticate.
    pub credentials: Credentials,
    /// Additional headers for each request, in the form `NAME: VALUE`.
    pub headers: Vec<Secret>,
    /// Whether the catalog must supply the credentials for the files of each table.
    pub vended_credentials: bool,
    /// Whether the catalog chooses the locations of new tables. Otherwise they are in the destination.
    pub chooses_locations: bool,
}

#[derive(Debug)]
pub(crate) struct Catalog {
    pub(crate) options: CatalogOptions,
    /// The namespace and the URL, for messages.
    pub(crate) description: String,
    session: Session,
    routes: OnceCell<Routes>,
    configs: Mutex<HashMap<String, Arc<TableConfig>>>,
}

/// What depends on the server's configuration.
#[derive(Debug)]
struct Routes {
    namespaces: String,
    namespace: String,
    /// The settings of object stores for all tables. They may contain secrets.
    storage: Vec<(String, Secret)>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Loaded {
    metadata_location: String,
    metadata: TableMetadata,
    config: Option<Properties>,
    storage_credentials: Option<Vec<StorageCredential>>,
}

impl From<Loaded> for Version {
    fn from(Loaded { metadata_location, metadata, .. }: Loaded) -> Version {
        Version { number: 0, metadata, url: metadata_location, content: Bytes::new() }
    }
}

impl Catalog {
    pub(crate) fn new(mut options: CatalogOptions) -> Result<Catalog, Error> {
        let invalid = |reason| Error::CatalogOptions { reason };
        if !options.namespace.split('.').all(is_table_name) {
            let rule = "use letters, digits, '_' and '-', and dots between levels";
            return Err(invalid(format!("{:?} is not a valid namespace; {rule}", options.namespace)));
        }
        options.url.truncate(options.url.trim_end_matches('/').len());
        if matches!(options.credentials, Credentials::SigV4 { .. }) && options.ca_file.is_none() {
            options.ca_file = environment().get("AWS_CA_BUNDLE").map(PathBuf::from);
        }
        let session = Session::new(&options).map_err(invalid)?;
        let description = format!("namespace {} of the catalog {}", options.namespace, options.url);
        Ok(Catalog { options, description, session, routes: OnceCell::new(), configs: Mutex::default() })
    }

    /// Checks the URL, the warehouse and the credentials.
    pub(crate) async fn connect(&self) -> Result<(), Error> {
        self.routes().await.map(drop)
    }

    async fn routes(&self) -> Result<&Routes, Error> {
        self.routes.get_or_try_init(|| self.configure()).await
    }

    async fn configure(&self) -> Result<Routes, Error> {
        #[derive(Deserialize)]
        struct Config {
            defaults: Option<Properties>,
            overrides: Option<Properties>,
        }
        let CatalogOptions { url, warehouse, namespace, .. } = &self.options;
        let config_url = format!("{url}/v1/config{}", query("warehouse", warehouse.as_deref()));
        let config: Config =
            self.repeat(&config_url, None).await.map_err(self.failed("connect to".to_owned()))?;
        let setting =
            |key: &str| config.overrides.iter().chain(&config.defaults).find_map(|of| of.get(key)?.as_str());
        // Both settings are already percent-encoded.
        let namespaces = match setting("prefix").unwrap_or_default().trim_matches('/') {
            "" => format!("{url}/v1/namespaces"),
            prefix => format!("{url}/v1/{prefix}/namespaces"),
        };
        let levels = namespace.replace('.', setting("namespace-separator").unwrap_or("%1F"));
        let mut settings = config.defaults.unwrap_or_default();
        overlay(&mut settings, config.overrides.unwrap_or_default());
        settings
            .retain(|key, _| ["s3.", "gcs.", "adls.", "client."].iter().any(|start| key.starts_with(start)));
        let storage = settings.into_iter().filter_map(|(key, value)| Some((key, value.as_str()?.into())));
        Ok(Routes { namespace: format!("{namespaces}/{levels}"), namespaces, storage: storage.collect() })
    }

    pub(crate) async fn tables(&self) -> Result<Vec<String>, Error> {
        #[derive(Deserialize)]
        #[serde(rename_all = "kebab-case")]
        struct Page {
            #[serde(default)]
            identifiers: Vec<iceberg::TableIdent>,
            next_page_token: Option<String>,
        }
        let (mut names, mut token) = (Vec::new(), None::<String>);
        loop {
            let url =
                format!("{}/tables{}", self.routes().await?.namespace, query("pageToken", token.as_deref()));
            let page = existing(self.repeat::<Page>(&url, None).await);
            let Some(page) = page.map_err(self.failed("list the tables in".to_owned()))? else {
                return Ok(names);
            };
            names.extend(page.identifiers.into_iter().map(|table| table.name));
            token = page.next_page_token.filter(|next| !next.is_empty() && Some(next) != token.as_ref());
            if token.is_none() {
                return Ok(names);
            }
        }
    }

    pub(crate) async fn load(&self, table: &str) -> Result<Option<Version>, Error> {
        let url = format!("{}/tables/{table}", self.routes().await?.namespace);
        let loaded = existing(self.repeat::<Loaded>(&url, None).await);
        Ok(loaded
            .map_err(self.failed(format!("load {table} from")))?
            .map(|loaded| self.keep_config(table, loaded)))
    }

    fn keep_config(&self, table: &str, mut loaded: Loaded) -> Version {
        let general = self.routes.get().into_iter().flat_map(|routes| &routes.storage);
        let mut config: Properties =
            general.map(|(key, value)| (key.clone(), value.expose().into())).collect();
        overlay(&mut config, loaded.config.take().unwrap_or_default());
        let config = TableConfig::new(config, loaded.storage_credentials.take().unwrap_or_default());
        self.configs
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(table.to_owned(), Arc::new(config));
        loaded.into()
    }

    pub(crate) fn config(&self, table: &str) -> Arc<TableConfig> {
        self.configs.lock().unwrap_or_else(PoisonError::into_inner).get(table).cloned().unwrap_or_default()
    }

    /// Creates a table like `first`, unless one with this name exists. Returns the table that has the name.
    pub(crate) async fn create(&self, table: &str, first: &TableMetadata) -> Result<Version, Error> {
        let mut request = json!({
            "name": table,
            "schema": first.current_schema().as_ref(),
            "partition-spec": first.default_partition_spec().as_ref(),
            "properties": first.properties(),
            "stage-create": false,
        });
        request["properties"]["format-version"] = "2".into();
        if !self.options.chooses_locations {
            request["location"] = first.location().into();
        }
        self.add(table, "tables", &request).await
    }

    /// Adds a table from its metadata file, unless one with this name exists. Returns the table that has the name.
    pub(crate) async fn register(&self, table: &str, metadata_url: &str) -> Result<Version, Error> {
        self.add(table, "register", &json!({"name": table, "metadata-location": metadata_url})).await
    }

    async fn add(&self, table: &str, route: &str, request: &Value) -> Result<Version, Error> {
        let routes = self.routes().await?;
        self.ensure_namespace(routes).await.map_err(self.failed("create".to_owned()))?;
        match self.repeat::<Loaded>(&format!("{}/{route}", routes.namespace), Some(request)).await {
            Ok(loaded) => Ok(self.keep_config(table, loaded)),
            Err(error) => {
                self.load(table).await?.ok_or(error).map_err(self.failed(format!("add {table} to")))
            }
        }
    }

    /// A user who may create tables may lack the permission to read the namespace, or to create its parents.
    async fn ensure_namespace(&self, routes: &Routes) -> Result<(), CatalogError> {
        let mut result = Ok(());
        if matches!(existing(self.repeat::<Value>(&routes.namespace, None).await), Ok(None)) {
            let levels: Vec<&str> = self.options.namespace.split('.').collect();
            for depth in 1..=levels.len() {
                let request = json!({"namespace": levels[..depth], "properties": {}});
                result = match self.repeat::<Value>(&routes.namespaces, Some(&request)).await {
                    Ok(_) | Err(CatalogError::Rejected { status: StatusCode::CONFLICT, .. }) => Ok(()),
                    Err(error) => Err(error),
                };
            }
        }
        result
    }

    /// Sends a commit once. After any error, it may have been applied, or may still be.
    pub(crate) async fn commit(
        &self,
        table: &str,
        base: &TableMetadata,
        changes: &[TableUpdate],
    ) -> Result<Version, Error> {
        let request = json!({
            "identifier": {"namespace": Vec::from_iter(self.options.namespace.split('.')), "name": table},
            "requirements": requirements(base),
            "updates": Vec::from_iter(changes.iter().flat_map(|update| portable(update, base))),
        });
        let url = format!("{}/tables/{table}", self.routes().await?.namespace);
        let config = self.config(table);
        let loaded = self.session.call::<Loaded>(&url, Some(&request), config.get("token")).await;
        Ok(loaded.map_err(self.failed(format!("commit to {table} in")))?.into())
    }

    /// Sends a request that is safe to repeat after a temporary failure.
    async fn repeat<T: DeserializeOwned>(&self, url: &str, body: Option<&Value>) -> Result<T, CatalogError> {
        let mut backoff = Backoff::default();
        loop {
            let error = match self.session.call(url, body, None).await {
                Err(error) if error.is_temporary() => error,
                result => return result,
            };
            tracing::debug!("{url}: {error}");
            tokio::time::sleep(backoff.after(&error).ok_or(error)?).await;
        }
    }

    fn failed(&self, action: String) -> impl FnOnce(CatalogError) -> Error {
        move |source| Error::Catalog { action, catalog: self.description.clone(), source: Box::new(source) }
    }
}

/// What the catalog must find unchanged. The protocol cannot assert properties, or the version as a whole.
fn requirements(base: &TableMetadata) -> Vec<TableRequirement> {
    let snapshot_id = base.current_snapshot_id();
    vec![
        TableRequirement::UuidMatch { uuid: base.uuid() },
        TableRequirement::RefSnapshotIdMatch { r#ref: MAIN_BRANCH.to_owned(), snapshot_id },
        TableRequirement::CurrentSchemaIdMatch { current_schema_id: base.current_schema_id() },
        TableRequirement::LastAssignedFieldIdMatch { last_assigned_field_id: base.last_column_id() },
        TableRequirement::LastAssignedPartitionIdMatch {
            last_assigned_partition_id: base.last_partition_id(),
        },
    ]
}

/// Older catalogs remove only one snapshot in each update, and no schemas. They also require the last field id of a schema.
fn portable(update: &TableUpdate, base: &TableMetadata) -> Vec<Value> {
    match update {
        TableUpdate::RemoveSnapshots { snapshot_ids } => snapshot_ids
            .iter()
            .map(|&id| json!(TableUpdate::RemoveSnapshots { snapshot_ids: vec![id] }))
            .collect(),
        TableUpdate::RemoveSchemas { .. } => Vec::new(),
        TableUpdate::AddSchema { schema, .. } => {
            let last = base.last_column_id().max(schema.highest_field_id());
            vec![json!({"action": "add-schema", "schema": schema, "last-column-id": last})]
        }
        other => vec![json!(other)],
    }
}

fn query(name: &str, value: Option<&str>) -> String {
    value.map_or_else(String::new, |value| {
        format!("?{name}={}", String::from_iter(byte_serialize(value.as_bytes())))
    })
}

fn existing<T>(result: Result<T, CatalogError>) -> Result<Option<T>, CatalogError> {
    match result {
        Err(CatalogError::Missing { .. }) => Ok(None),
        other => other.map(Some),
    }
}
