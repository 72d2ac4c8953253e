//! The endpoints of signed webhooks, whose senders log in with an HMAC of each request (ADR 68).
//!
//! # Invariants
//! * Only a [`SignedDelivery`] can be stored, and only a matching signature creates one, whether the broker is secured or not.
//! * A client without a secret cannot change the broker's health, and cannot make it delay the real sender's login.

mod delivery;
mod health;
mod schemes;
mod secrets;
mod statistics;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use arc_swap::ArcSwap;
use caudal_broker_config::{Config, ConfigError, Webhook};

pub use self::delivery::{SignedDelivery, UnverifiedDelivery};
use self::health::Activity;
pub use self::health::Sender;
pub(crate) use self::health::{reload, why_failing};
use self::schemes::{SCHEMES, Scheme};
use self::secrets::Secrets;
use self::statistics::Deliveries;
use crate::RequestContext;

/// All endpoints of a broker.
#[derive(Default)]
pub struct Webhooks {
    endpoints: BTreeMap<String, Arc<Endpoint>>,
    /// The memory that is reserved for bodies whose signature has not been checked yet.
    unverified_bytes: Arc<AtomicUsize>,
}

pub struct Endpoint {
    name: String,
    config: Webhook,
    scheme: &'static Scheme,
    secrets: ArcSwap<Secrets>,
    activity: Activity,
    deliveries: Deliveries,
}

impl Webhooks {
    /// Reads the secrets of the configured endpoints.
    ///
    /// # Errors
    /// A scheme is unknown, or a file cannot be read or used.
    pub fn open(config: &Config) -> Result<Webhooks, ConfigError> {
        let mut webhooks = Webhooks::default();
        for (name, webhook) in &config.webhooks {
            webhooks.endpoints.insert(name.clone(), Arc::new(Endpoint::open(name, webhook)?));
        }
        Ok(webhooks)
    }

    pub fn find(&self, name: &str) -> Option<&Arc<Endpoint>> {
        self.endpoints.get(name)
    }

    pub fn all(&self) -> impl Iterator<Item = &Arc<Endpoint>> {
        self.endpoints.values()
    }
}

impl Endpoint {
    fn open(name: &str, config: &Webhook) -> Result<Endpoint, ConfigError> {
        let invalid = |field: &str, value: String, why: String| ConfigError::Value {
            key: format!("webhook.{name}.{field}"),
            value,
            why,
        };
        let Some(scheme) = SCHEMES.iter().find(|scheme| scheme.name.eq_ignore_ascii_case(&config.scheme))
        else {
            let names: Vec<&str> = SCHEMES.iter().map(|scheme| scheme.name).collect();
            let why = format!("expected one of {}", names.join(", "));
            return Err(invalid("scheme", config.scheme.clone(), why));
        };
        let secrets = Secrets::read(&config.secrets_file, scheme)
            .map_err(|why| invalid("secrets_file", config.secrets_file.display().to_string(), why))?;
        Ok(Endpoint {
            name: name.to_owned(),
            config: config.clone(),
            scheme,
            secrets: ArcSwap::from_pointee(secrets),
            activity: Activity::default(),
            deliveries: Deliveries::default(),
        })
    }

    pub fn name(&self) -> &str {
        &self.name
    }
}

impl RequestContext {
    pub fn webhooks(&self) -> &Webhooks {
        &self.areas.webhooks
    }
}
