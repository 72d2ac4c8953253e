//! Configures the client of each provider from environment variables.
//!
//! Without credentials, `object_store` asks the machine's metadata service. Here that happens only on request.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use http::Uri;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredentialProvider};
use object_store::azure::{AzureConfigKey, AzureCredentialProvider, MicrosoftAzureBuilder};
use object_store::gcp::{GcpCredentialProvider, GoogleCloudStorageBuilder, GoogleConfigKey};
use object_store::{BackoffConfig, ObjectStore, RetryConfig};

use crate::checksum::Checksum;
use crate::limits::BACKOFF_MAX;
use crate::transport::Transport;
use crate::url::{Provider, Url, is_name};

pub(crate) const INSTANCE_CREDENTIALS: &str = "CAUDAL_INSTANCE_CREDENTIALS";

/// Why a location cannot be opened.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the cases")]
pub enum OpenError {
    #[error(
        "{scheme}:// URLs are not supported: use the path of a directory, or an s3://, gs:// or az:// URL"
    )]
    Scheme { scheme: String },
    #[error("the URL is invalid: write {scheme}://BUCKET/PREFIX, without empty, \".\" or \"..\" segments")]
    Url { scheme: String },
    #[error("the URL has a user, a port or a query: set credentials and endpoints in environment variables")]
    SettingsInUrl,
    #[error(
        "no credentials for the bucket: set {variables}, or set {INSTANCE_CREDENTIALS}=true to request them from \
         this machine's metadata service"
    )]
    NoCredentials { variables: &'static str },
    #[error("the environment variable {name} {problem}")]
    Variable { name: String, problem: &'static str },
    #[error("the environment variables for the bucket are invalid: {problem}")]
    Settings { problem: String },
    #[error("cannot start the thread for the bucket's requests: {0}")]
    Thread(#[from] io::Error),
}

/// The provider of a bucket, with any credentials that take the place of those in the settings.
pub enum Access {
    /// Amazon S3, or a compatible store.
    S3(Option<AwsCredentialProvider>),
    /// Google Cloud Storage.
    Google(Option<GcpCredentialProvider>),
    /// Azure Blob Storage.
    Azure(Option<AzureCredentialProvider>),
}

/// How to reach a bucket. It holds secrets, so it does not implement `Debug`.
pub struct Settings {
    variables: BTreeMap<String, String>,
    pub(crate) timeout: Duration,
    retry_for: Duration,
    pub(crate) has_library_defaults: bool,
}

impl Settings {
    /// Reads the environment of this process. A request is retried, or awaited without progress, for `timeout`.
    pub fn from_environment(timeout: Duration) -> Settings {
        let variables = std::env::vars_os();
        Settings::new(
            variables.filter_map(|(name, it)| name.into_string().ok().zip(it.into_string().ok())),
            timeout,
        )
    }

    /// Overrides variables. An empty value unsets one.
    pub fn with_options(mut self, options: &BTreeMap<String, String>) -> Settings {
        self.variables.extend(options.clone());
        self.variables = Settings::new(self.variables.into_iter(), self.timeout).variables;
        self
    }

    /// Follows the conventions of `object_store`'s own client, on which deployments of `caudal-lake` rely. The metadata service
    /// is the last source of credentials, and `HTTP_PROXY`, `ALL_PROXY` and the library's proxy and certificate variables apply.
    pub fn with_library_defaults(mut self) -> Settings {
        let mut defaults = vec![(INSTANCE_CREDENTIALS, "true".to_owned())];
        defaults.extend(self.get("SERVICE_ACCOUNT").map(|path| ("GOOGLE_SERVICE_ACCOUNT", path.to_owned())));
        if self.get("AZURE_STORAGE_USE_EMULATOR").is_some_and(is_true) {
            defaults.push(("AZURE_STORAGE_ACCOUNT_NAME", "devstoreaccount1".to_owned()));
        }
        for (name, value) in defaults {
            self.variables.entry(name.to_owned()).or_insert(value);
        }
        Settings { has_library_defaults: true, ..self }
    }

    /// Limits how long a failed request is retried, for callers that retry themselves.
    pub fn with_retries_for(self, retry_for: Duration) -> Settings {
        Settings { retry_for, ..self }
    }

    /// Values are trimmed, because mounted secrets often end with a newline. An empty variable counts as unset.
    pub fn new(variables: impl Iterator<Item = (String, String)>, timeout: Duration) -> Settings {
        let trimmed = variables.map(|(name, value)| (name, value.trim().to_owned()));
        Settings {
            variables: trimmed.filter(|(_, value)| !value.is_empty()).collect(),
            timeout,
            retry_for: timeout,
            has_library_defaults: false,
        }
    }

    /// The value of a variable.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.variables.get(name).map(String::as_str)
    }

    /// A variable of `object_store`'s own client, such as `PROXY_URL` for `AWS_PROXY_URL`.
    pub(crate) fn library_option(&self, provider: Provider, name: &str) -> Option<&str> {
        self.get(&format!("{}{name}", provider.prefix())).filter(|_| self.has_library_defaults)
    }

    pub(crate) fn client(&self, url: &Url<'_>) -> Result<Arc<dyn ObjectStore>, OpenError> {
        let (scheme, access) = match url.provider {
            Provider::S3 => ("s3", Access::S3(None)),
            Provider::Google => ("gs", Access::Google(None)),
            Provider::Azure => ("az", Access::Azure(None)),
        };
        self.connect(&format!("{scheme}://{}", url.bucket), access)
    }

    /// A client for the bucket of a URL, in any form that `object_store` knows. It sends no request yet. Convert the client's
    /// errors with [`of_object`](crate::of_object) or [`of_listing`](crate::of_listing).
    ///
    /// # Errors
    /// The URL or the settings are invalid, or there are no credentials.
    pub fn connect(&self, url: &str, access: Access) -> Result<Arc<dyn ObjectStore>, OpenError> {
        let provider = match access {
            Access::S3(_) => Provider::S3,
            Access::Google(_) => Provider::Google,
            Access::Azure(_) => Provider::Azure,
        };
        let transport = Transport::new(self, provider)?;
        let invalid = |error| OpenError::Settings { problem: self.redact(&error, provider) };
        // A client uses one transport for everything. So the first one only provides the credentials for the second.
        Ok(match access {
            Access::S3(given) => {
                let builder = self.s3(given.is_some())?.with_url(url).with_retry(self.retry());
                let first = builder.clone().with_http_connector(transport.clone());
                let own = || first.build().map(|first| Arc::clone(first.credentials()));
                let builder = builder.with_credentials(given.map_or_else(own, Ok).map_err(invalid)?);
                let builder = builder.with_http_connector(transport.for_bucket(Checksum::S3));
                Arc::new(builder.build().map_err(invalid)?)
            }
            Access::Google(given) => {
                let builder = self.google(given.is_some())?.with_url(url).with_retry(self.retry());
                let first = builder.clone().with_http_connector(transport.clone());
                let own = || first.build().map(|first| Arc::clone(first.credentials()));
                let builder = builder.with_credentials(given.map_or_else(own, Ok).map_err(invalid)?);
                let builder = builder.with_http_connector(transport.for_bucket(Checksum::Google));
                Arc::new(builder.build().map_err(invalid)?)
            }
            Access::Azure(given) => {
                let builder = self.azure(given.is_some())?.with_url(url).with_retry(self.retry());
                let first = builder.clone().with_http_connector(transport.clone());
                let own = || first.build().map(|first| Arc::clone(first.credentials()));
                let credentials = given.map_or_else(own, Ok).map_err(invalid)?;
                let builder = builder.with_credentials(Arc::clone(&credentials));
                let account = builder.get_config_value(&AzureConfigKey::AccountName).unwrap_or_default();
                let transport = transport.for_bucket(Checksum::Azure { account, credentials });
                Arc::new(builder.with_http_connector(transport).build().map_err(invalid)?)
            }
        })
    }

    /// The credentials for S3, to sign requests to another service of AWS in this region.
    ///
    /// # Errors
    /// The settings are invalid, or there are no credentials.
    pub fn aws_credentials(&self, region: &str) -> Result<AwsCredentialProvider, OpenError> {
        let builder = self.s3(false)?.with_region(region).with_bucket_name("unused").with_retry(self.retry());
        match builder.with_http_connector(Transport::new(self, Provider::S3)?).build() {
            Ok(client) => Ok(Arc::clone(client.credentials())),
            Err(error) => Err(OpenError::Settings { problem: self.redact(&error, Provider::S3) }),
        }
    }

    fn retry(&self) -> RetryConfig {
        let backoff = BackoffConfig { max_backoff: BACKOFF_MAX, ..BackoffConfig::default() };
        RetryConfig { backoff, max_retries: usize::MAX, retry_timeout: self.retry_for }
    }

    pub(crate) fn s3(&self, is_authorized: bool) -> Result<AmazonS3Builder, OpenError> {
        use AmazonS3ConfigKey as Key;
        let options = self.options(Provider::S3)?;
        let has = |key: Key| options.iter().any(|(given, _)| *given == key);
        let has_credentials = has(Key::AccessKeyId) && has(Key::SecretAccessKey)
            || has(Key::WebIdentityTokenFile) && has(Key::RoleArn)
            || has(Key::ContainerCredentialsRelativeUri)
            || has(Key::ContainerCredentialsFullUri) && has(Key::ContainerAuthorizationTokenFile);
        self.require(is_authorized || has_credentials, "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")?;
        let given = |key: Key| options.iter().rev().find(|(given, _)| *given == key).map(|(_, value)| *value);
        // Every server verifies a signed body. Amazon's Object Lock also requires a header, which other servers may reject.
        let mut builder = AmazonS3Builder::new();
        if given(Key::S3Endpoint).or(given(Key::Endpoint)).is_none_or(is_amazon) {
            builder = builder.with_checksum_algorithm(object_store::aws::Checksum::SHA256);
        }
        Ok(options.into_iter().fold(builder, |builder, (key, value)| builder.with_config(key, value)))
    }

    fn google(&self, is_authorized: bool) -> Result<GoogleCloudStorageBuilder, OpenError> {
        use GoogleConfigKey as Key;
        let options = self.options(Provider::Google)?;
        let sources =
            [Key::ApplicationCredentials, Key::ServiceAccount, Key::ServiceAccountKey, Key::BearerToken];
        let has_login =
            |home| Path::new(home).join(".config/gcloud/application_default_credentials.json").exists();
        let has_credentials =
            options.iter().any(|(key, _)| sources.contains(key)) || self.get("HOME").is_some_and(has_login);
        self.require(is_authorized || has_credentials, "GOOGLE_APPLICATION_CREDENTIALS")?;
        let builder = GoogleCloudStorageBuilder::new();
        Ok(options.into_iter().fold(builder, |builder, (key, value)| builder.with_config(key, value)))
    }

    fn azure(&self, is_authorized: bool) -> Result<MicrosoftAzureBuilder, OpenError> {
        use AzureConfigKey as Key;
        let mut options = self.options(Provider::Azure)?;
        options.extend(self.get("IDENTITY_ENDPOINT").map(|endpoint| (Key::MsiEndpoint, endpoint)));
        let has = |key: Key| options.iter().any(|(given, _)| *given == key);
        let has_credentials = [Key::AccessKey, Key::SasKey, Key::Token].into_iter().any(has)
            || has(Key::ClientId)
                && has(Key::AuthorityId)
                && (has(Key::ClientSecret) || has(Key::FederatedTokenFile))
            || options.contains(&(Key::UseAzureCli, "true"));
        self.require(
            is_authorized || has_credentials,
            "AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ACCOUNT_KEY",
        )?;
        if !has(Key::AccountName) {
            return Err(OpenError::Variable {
                name: "AZURE_STORAGE_ACCOUNT_NAME".to_owned(),
                problem: "is not set",
            });
        }
        let builder = MicrosoftAzureBuilder::new();
        Ok(options.into_iter().fold(builder, |builder, (key, value)| builder.with_config(key, value)))
    }

    fn require(&self, has_credentials: bool, variables: &'static str) -> Result<(), OpenError> {
        match has_credentials || self.get(INSTANCE_CREDENTIALS) == Some("true") {
            true => Ok(()),
            false => Err(OpenError::NoCredentials { variables }),
        }
    }

    /// The variables that `object_store` knows for a provider.
    fn options<Key: FromStr>(&self, provider: Provider) -> Result<Vec<(Key, &str)>, OpenError> {
        let mut options = Vec::new();
        for (name, value) in self.variables.iter().filter(|(name, _)| name.starts_with(provider.prefix())) {
            let Ok(key) = name.to_ascii_lowercase().parse() else { continue };
            if let Some(problem) = problem(name, value) {
                return Err(OpenError::Variable { name: name.clone(), problem });
            }
            options.push((key, value.as_str()));
        }
        Ok(options)
    }

    /// The library quotes what it cannot parse or open, which may be a secret in the wrong variable.
    fn redact(&self, error: &object_store::Error, provider: Provider) -> String {
        let mut text = std::error::Error::source(error).unwrap_or(error).to_string();
        for (name, value) in self.variables.iter().filter(|(name, _)| name.starts_with(provider.prefix())) {
            text = text
                .replace(&format!("\"{value}\""), name)
                .replace(&format!(" {value}"), &format!(" {name}"));
        }
        text.split(['"', '{']).next().unwrap_or_default().to_owned()
    }
}

/// The spellings that `object_store` accepts.
pub(crate) fn is_true(value: &str) -> bool {
    matches!(value.to_ascii_lowercase().as_str(), "1" | "true" | "on" | "yes" | "y")
}

fn is_amazon(endpoint: &str) -> bool {
    let host = endpoint.parse::<Uri>().ok().and_then(|url| url.host().map(str::to_ascii_lowercase));
    host.is_some_and(|host| host.trim_end_matches(".cn").ends_with(".amazonaws.com"))
}

/// `object_store` panics if a value cannot be part of a request.
pub(crate) fn problem(name: &str, value: &str) -> Option<&'static str> {
    if name.contains("_ENDPOINT") && !name.contains("_USE_") || name.ends_with("_BASE_URL") {
        let is_url = value.parse::<Uri>().is_ok_and(|url| {
            let has_valid_port = url.port().is_some() || url.authority().map(|it| it.as_str()) == url.host();
            matches!(url.scheme_str(), Some("http" | "https")) && url.host() != Some("") && has_valid_port
        });
        (!is_url || value.contains(['@', '?', '#']))
            .then_some("must be a URL such as https://HOST:PORT, without credentials")
    } else if name.ends_with("_REGION") || name.ends_with("_ACCOUNT_NAME") {
        (!is_name(value)).then_some("is not a valid name")
    } else {
        let has_lines = name == "GOOGLE_SERVICE_ACCOUNT_KEY" || name.ends_with("_PROXY_CA_CERTIFICATE");
        (!has_lines && value.contains(char::is_control)).then_some("contains a control character")
    }
}
