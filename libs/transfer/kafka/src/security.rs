//! How to connect to the source, from the properties file of a Java or librdkafka client.

use std::path::Path;
use std::sync::Arc;

use caudal_proto::scram::Mechanism;
use caudal_proto::secret::Secret;
use rustls::ClientConfig;

use crate::properties::{Properties, PropertiesError, jaas_options};
use crate::sasl::Sasl;
use crate::tls;

const PROTOCOL: &str = "security.protocol";
const PROTOCOLS: &str = "PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL";
const MECHANISMS: &str = "PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512";
const JAAS: &str = "sasl.jaas.config";

/// TLS and SASL settings. The default is plaintext without authentication.
#[derive(Debug, Clone, Default)]
pub struct Security {
    pub(crate) tls: Option<Arc<ClientConfig>>,
    pub(crate) sasl: Option<Sasl>,
}

impl Security {
    /// Reads `security.protocol` and the `sasl.` and `ssl.` properties, and the PEM files that they name. Other properties are
    /// ignored.
    ///
    /// # Errors
    /// A file cannot be read, or a property is missing, invalid or unsupported.
    pub fn from_file(path: &Path) -> Result<Security, PropertiesError> {
        let properties = Properties::read(path)?;
        let protocol = properties.first(&[PROTOCOL]).map(|(_, name)| name.to_ascii_uppercase());
        let (has_tls, has_sasl) = match protocol.as_deref() {
            Some("PLAINTEXT") => (false, false),
            Some("SSL") => (true, false),
            Some("SASL_PLAINTEXT") => (false, true),
            Some("SASL_SSL") => (true, true),
            Some(_) => return Err(properties.invalid(PROTOCOL, format!("must be {PROTOCOLS}"))),
            // Kafka's default is plaintext, but a file that is needed for nothing is more likely the wrong file.
            None => return Err(properties.invalid(PROTOCOL, format!("not set: set it to {PROTOCOLS}"))),
        };
        Ok(Security {
            tls: has_tls.then(|| tls::config(&properties).map(Arc::new)).transpose()?,
            sasl: has_sasl.then(|| sasl(&properties)).transpose()?,
        })
    }
}

fn sasl(properties: &Properties) -> Result<Sasl, PropertiesError> {
    let Some((key, name)) = properties.first(&["sasl.mechanism", "sasl.mechanisms"]) else {
        return Err(properties.invalid("sasl.mechanism", format!("not set: set it to {MECHANISMS}")));
    };
    let name = name.to_ascii_uppercase();
    let scram = Mechanism::named(&name);
    if scram.is_none() && name != "PLAIN" {
        return Err(properties.invalid(key, format!("{name} is not supported: use {MECHANISMS}")));
    }
    let (user, password) = match properties.first(&[JAAS]) {
        Some((_, text)) => {
            let mut options = jaas_options(text).unwrap_or_default();
            (options.remove("username"), options.remove("password"))
        }
        None => {
            let value = |key| properties.get(key).map(str::to_owned);
            (value("sasl.username"), value("sasl.password"))
        }
    };
    let (Some(user), Some(password)) = (user, password) else {
        let advice = r#"must have the form `MODULE required username="USER" password="PASSWORD";`, or set sasl.username and sasl.password instead"#;
        return Err(properties.invalid(JAAS, advice));
    };
    Ok(Sasl { scram, user, password: Secret::new(password) })
}
