//! The options of a REST catalog. Secrets come only from the environment or from a file, so no list of processes shows them.

use std::path::{Path, PathBuf};

use caudal_lake_table::{CatalogOptions, Credentials, Lake, NAMESPACE, Secret};
use clap::Args;
use serde::de::Error;
use serde::{Deserialize, Deserializer};

use crate::failure::Failure;

const TOKEN: &str = "CAUDAL_LAKE_CATALOG_TOKEN";
const CREDENTIAL: &str = "CAUDAL_LAKE_CATALOG_CREDENTIAL";
const HEADERS: &str = "CAUDAL_LAKE_CATALOG_HEADERS";
const HEADING: &str = "REST catalog";

// The options on the command line, or the section `[rest_catalog]`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Args, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RestCatalog {
    /// Find and commit tables through this Iceberg REST catalog; without --to, it chooses their locations
    #[arg(long = "rest-catalog", value_name = "URL", help_heading = HEADING)]
    url: Option<String>,
    /// The warehouse, if the catalog has several
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    warehouse: Option<String>,
    /// The namespace of the tables, with dots between its levels [default: caudal]
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    namespace: Option<String>,
    /// Also trust the certificate authorities in this PEM file
    #[arg(long = "catalog-ca", value_name = "FILE", help_heading = HEADING)]
    ca_file: Option<PathBuf>,
    /// Send credentials to a catalog on another machine without encryption
    #[arg(long = "catalog-allow-http", help_heading = HEADING)]
    allow_http: bool,
    /// Read a bearer token from this file for each request [default: the token in CAUDAL_LAKE_CATALOG_TOKEN]
    #[arg(long = "catalog-token-file", value_name = "FILE", help_heading = HEADING)]
    token_file: Option<PathBuf>,
    /// The OAuth2 token endpoint for the ID:SECRET in CAUDAL_LAKE_CATALOG_CREDENTIAL [default: the catalog's]
    #[arg(long, value_name = "URL", help_heading = HEADING)]
    oauth_url: Option<String>,
    /// The OAuth2 scope; Polaris needs PRINCIPAL_ROLE:ALL [default: catalog]
    #[arg(long, value_name = "SCOPE", help_heading = HEADING)]
    oauth_scope: Option<String>,
    /// Sign requests with AWS Signature Version 4 for this service, such as glue or s3tables
    #[arg(long, value_name = "SERVICE", help_heading = HEADING)]
    sigv4: Option<String>,
    /// The region for --sigv4 [default: AWS_REGION]
    #[arg(long, value_name = "REGION", help_heading = HEADING)]
    sigv4_region: Option<String>,
    /// Add a header to each request; can be repeated. Put secret ones in CAUDAL_LAKE_CATALOG_HEADERS, one per line
    #[arg(long = "catalog-header", value_name = "NAME: VALUE", help_heading = HEADING)]
    #[serde(deserialize_with = "headers")]
    headers: Vec<String>,
    /// Access the files of each table with temporary credentials from the catalog
    #[arg(long, help_heading = HEADING)]
    vended_credentials: bool,
}

/// The parser's message would quote the value.
fn headers<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    Vec::deserialize(deserializer).map_err(|_| D::Error::custom("expected a list such as [\"NAME: VALUE\"]"))
}

impl RestCatalog {
    pub(super) fn or(self, file: RestCatalog) -> RestCatalog {
        RestCatalog {
            url: self.url.or(file.url),
            warehouse: self.warehouse.or(file.warehouse),
            namespace: self.namespace.or(file.namespace),
            ca_file: self.ca_file.or(file.ca_file),
            allow_http: self.allow_http || file.allow_http,
            token_file: self.token_file.or(file.token_file),
            oauth_url: self.oauth_url.or(file.oauth_url),
            oauth_scope: self.oauth_scope.or(file.oauth_scope),
            sigv4: self.sigv4.or(file.sigv4),
            sigv4_region: self.sigv4_region.or(file.sigv4_region),
            headers: if self.headers.is_empty() { file.headers } else { self.headers },
            vended_credentials: self.vended_credentials || file.vended_credentials,
        }
    }

    pub(super) fn resolve_paths(&mut self, directory: &Path) {
        for path in self.ca_file.iter_mut().chain(&mut self.token_file) {
            *path = directory.join(&*path);
        }
    }

    /// `None` if no catalog is configured.
    pub(super) fn options(
        self,
        chooses_locations: bool,
        environment: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<CatalogOptions>, Failure> {
        if self == RestCatalog::default() {
            return Ok(None);
        }
        let url = self.url.ok_or_else(|| {
            Failure::usage("the options of a REST catalog need --rest-catalog, or `url` in [rest_catalog]")
        })?;
        let secret =
            |name: &str| environment(name).filter(|text| !text.is_empty()).map(|text| Secret::from(&*text));
        let mut credentials = match (self.token_file, secret(TOKEN), secret(CREDENTIAL)) {
            (Some(path), ..) => Credentials::TokenFile(path),
            (None, Some(_), Some(_)) => {
                return Err(Failure::usage(format!("set only one of {TOKEN} and {CREDENTIAL}")));
            }
            (None, Some(token), None) => Credentials::Token(token),
            (None, None, Some(credential)) => Credentials::OAuth2 {
                url: self
                    .oauth_url
                    .unwrap_or_else(|| format!("{}/v1/oauth/tokens", url.trim_end_matches('/'))),
                credential,
                scope: self.oauth_scope.unwrap_or_else(|| "catalog".to_owned()),
            },
            (None, None, None) if self.oauth_url.is_some() || self.oauth_scope.is_some() => {
                return Err(Failure::usage(format!("OAuth2 needs CLIENT_ID:CLIENT_SECRET in {CREDENTIAL}")));
            }
            (None, None, None) => Credentials::None,
        };
        if let Some(service) = self.sigv4 {
            if credentials != Credentials::None {
                return Err(Failure::usage(format!(
                    "--sigv4 replaces tokens; unset {TOKEN} and {CREDENTIAL}, and omit --catalog-token-file"
                )));
            }
            let region = self
                .sigv4_region
                .or_else(|| environment("AWS_REGION"))
                .or_else(|| environment("AWS_DEFAULT_REGION"));
            let region =
                region.ok_or_else(|| Failure::usage("--sigv4 needs --sigv4-region, or AWS_REGION"))?;
            credentials = Credentials::SigV4 { service, region: region.trim().to_owned() };
        } else if self.sigv4_region.is_some() {
            return Err(Failure::usage("--sigv4-region needs --sigv4"));
        }
        let namespace = self.namespace.unwrap_or_else(|| NAMESPACE.to_owned());
        let secret_headers = environment(HEADERS).unwrap_or_default();
        let headers = self.headers.iter().map(String::as_str).chain(secret_headers.lines());
        let headers = headers.filter(|line| !line.trim().is_empty()).map(Secret::from).collect();
        let RestCatalog { warehouse, ca_file, allow_http, vended_credentials, .. } = self;
        Ok(Some(CatalogOptions {
            url,
            warehouse,
            namespace,
            ca_file,
            allow_http,
            credentials,
            headers,
            vended_credentials,
            chooses_locations,
        }))
    }
}

/// Checks the address of the read-only catalog. It has no authentication, so it must not reveal the tables of another one.
pub(super) fn check_served(address: Option<&str>, lake: &Lake) -> Result<(), Failure> {
    match address {
        Some(address) if address.contains("://") => Err(Failure::usage(
            "--catalog serves a read-only catalog at HOST:PORT; to commit to a catalog, pass --rest-catalog",
        )),
        Some(_) if lake.catalog().is_some() => Err(Failure::usage(
            "--catalog cannot be combined with --rest-catalog; connect the engines to the REST catalog",
        )),
        _ => Ok(()),
    }
}

#[test]
fn the_environment_selects_the_credentials() {
    let with = |set: &[&str]| {
        let catalog = RestCatalog { url: Some("http://127.0.0.1:1/".to_owned()), ..RestCatalog::default() };
        let options = catalog.options(true, |name| set.contains(&name).then(|| "a:b\n".to_owned()));
        options.ok().flatten().map(|options| options.credentials)
    };
    let (url, scope) = ("http://127.0.0.1:1/v1/oauth/tokens".to_owned(), "catalog".to_owned());
    assert_eq!(with(&[TOKEN]), Some(Credentials::Token("a:b".into())));
    assert_eq!(with(&[CREDENTIAL]), Some(Credentials::OAuth2 { url, credential: "a:b".into(), scope }));
    assert_eq!(with(&[TOKEN, CREDENTIAL]), None);
}

#[test]
fn a_signature_needs_a_region_and_excludes_a_token() {
    let with = |set: &[&str]| {
        let catalog = RestCatalog {
            url: Some(String::new()),
            sigv4: Some("glue".to_owned()),
            ..RestCatalog::default()
        };
        let options = catalog.options(true, |name| set.contains(&name).then(|| "eu-west-1".to_owned()));
        options.ok().flatten().map(|options| options.credentials)
    };
    let (service, region) = ("glue".to_owned(), "eu-west-1".to_owned());
    assert_eq!(with(&["AWS_DEFAULT_REGION"]), Some(Credentials::SigV4 { service, region }));
    assert_eq!([with(&[]), with(&["AWS_REGION", TOKEN])], [None, None]);
}
