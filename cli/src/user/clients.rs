//! `--for`: a login in the formats of other clients.

use std::path::{Path, PathBuf};

use caudal_client::Admin;
use serde_json::json;

use super::broker_ca;
use super::login::{Account, Credential};
use crate::context::Context;
use crate::escape::shell_word;
use crate::failure::Failure;
use crate::private_file::failed;
use crate::security::{Trust, short};

const MECHANISM: &str = "SCRAM-SHA-256";

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum ClientKind {
    /// Properties for the Java client and Kafka's tools
    #[value(alias = "java")]
    Kafka,
    /// Properties for librdkafka, confluent-kafka and kcat -F
    #[value(alias = "kcat")]
    Librdkafka,
    /// The keyword arguments of kafka-python, as JSON
    KafkaPython,
    /// Environment variables for the SDK, the CLI and the gRPC examples
    #[value(alias = "env")]
    Python,
}

impl ClientKind {
    /// What the user must add to the settings of a login by token.
    pub(super) fn token_advice(self) -> &'static str {
        match self {
            ClientKind::Kafka => {
                "replace TOKEN_URL, CLIENT_ID and CLIENT_SECRET in the settings with the values from your OpenID provider, \
                 and start Java with -Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=TOKEN_URL"
            }
            ClientKind::Librdkafka => {
                "replace TOKEN_URL, CLIENT_ID and CLIENT_SECRET in the settings with the values from your OpenID provider"
            }
            ClientKind::KafkaPython => "add the argument sasl_oauth_token_provider, which returns the token",
            ClientKind::Python => {
                "keep a valid token from your OpenID provider in the file that the settings refer to"
            }
        }
    }
}

pub(super) async fn settings(
    context: &Context,
    admin: &Admin,
    (kind, ca_file): (ClientKind, Option<&Path>),
    account: &Account,
) -> Result<String, Failure> {
    let format = match kind {
        ClientKind::Kafka => java,
        ClientKind::Librdkafka => librdkafka,
        ClientKind::KafkaPython => kafka_python,
        ClientKind::Python => {
            let line = |(key, value): (&str, String)| {
                format!("export CAUDAL_{}={}\n", key.to_uppercase(), shell_word(&value))
            };
            let trust = broker_ca::for_caudal(context, &account.trust, ca_file).await?;
            return Ok(Account { trust, ..account.clone() }.settings().into_iter().map(line).collect());
        }
    };
    let servers = admin.describe_security(None).await?.kafka_addresses;
    if servers.is_empty() {
        return Err(Failure::refused("no broker has a Kafka listener: set kafka.listen"));
    }
    let trust = broker_ca::for_kafka(context, &account.trust, ca_file, &servers).await?;
    let authority = authority_file(context, &trust)?.map(|path| path.display().to_string());
    Ok(format(&servers.join(","), authority.as_deref(), account))
}

/// Kafka's clients cannot trust a hash. The file's name tells the keys, so it never replaces that of another cluster.
fn authority_file(context: &Context, trust: &Trust) -> Result<Option<PathBuf>, Failure> {
    match trust {
        Trust::System => Ok(None),
        Trust::File(path) => Ok(Some(path.clone())),
        Trust::Key { hashes, pem } => {
            let name =
                format!("authority-{}.pem", hashes.split(',').map(short).collect::<Vec<_>>().join("-"));
            let path = std::fs::write(&name, pem)
                .and_then(|()| std::path::absolute(&name))
                .map_err(|error| failed(name.as_ref(), error))?;
            context.note(&format!("wrote {name}, which the settings refer to: copy it to each client host"));
            Ok(Some(path))
        }
    }
}

fn java(servers: &str, authority: Option<&str>, account: &Account) -> String {
    let package = "org.apache.kafka.common.security";
    let mut text = properties(servers, &account.credential);
    text += &match &account.credential {
        Credential::Password(password) => {
            let [user, password] = [&account.user, password.expose()]
                .map(|text| text.replace('\\', "\\\\").replace('"', "\\\""));
            format!(
                "sasl.jaas.config={package}.scram.ScramLoginModule required username=\"{user}\" password=\"{password}\";\n"
            )
        }
        Credential::Certificate(file) => {
            format!("ssl.keystore.type=PEM\nssl.keystore.location={}\n", file.display())
        }
        Credential::Token(_) => format!(
            "sasl.login.callback.handler.class={package}.oauthbearer.OAuthBearerLoginCallbackHandler\n\
             sasl.oauthbearer.token.endpoint.url=TOKEN_URL\n\
             sasl.jaas.config={package}.oauthbearer.OAuthBearerLoginModule required clientId=\"CLIENT_ID\" \
             clientSecret=\"CLIENT_SECRET\";\n"
        ),
    };
    text.extend(authority.map(|path| format!("ssl.truststore.type=PEM\nssl.truststore.location={path}\n")));
    // Java reads properties as Latin-1, with escapes of their own.
    let escape = |unit| match u8::try_from(unit) {
        Ok(b'\\') => "\\\\".to_owned(),
        Ok(byte) if byte.is_ascii() => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    text.encode_utf16().map(escape).collect()
}

fn librdkafka(servers: &str, authority: Option<&str>, account: &Account) -> String {
    let mut text = properties(servers, &account.credential);
    text += &match &account.credential {
        Credential::Password(password) => {
            format!("sasl.username={}\nsasl.password={}\n", account.user, password.expose())
        }
        Credential::Certificate(file) => {
            format!("ssl.certificate.location={0}\nssl.key.location={0}\n", file.display())
        }
        Credential::Token(_) => "sasl.oauthbearer.method=oidc\nsasl.oauthbearer.token.endpoint.url=TOKEN_URL\n\
                                 sasl.oauthbearer.client.id=CLIENT_ID\nsasl.oauthbearer.client.secret=CLIENT_SECRET\n"
            .to_owned(),
    };
    text.extend(authority.map(|path| format!("ssl.ca.location={path}\n")));
    text
}

/// The security protocol, and the SASL mechanism if there is one.
fn protocol(credential: &Credential) -> (&'static str, Option<&'static str>) {
    match credential {
        Credential::Password(_) => ("SASL_SSL", Some(MECHANISM)),
        Credential::Certificate(_) => ("SSL", None),
        Credential::Token(_) => ("SASL_SSL", Some("OAUTHBEARER")),
    }
}

fn properties(servers: &str, credential: &Credential) -> String {
    let (protocol, mechanism) = protocol(credential);
    let mut text = format!("bootstrap.servers={servers}\nsecurity.protocol={protocol}\n");
    text.extend(mechanism.map(|mechanism| format!("sasl.mechanism={mechanism}\n")));
    text
}

fn kafka_python(servers: &str, authority: Option<&str>, account: &Account) -> String {
    let (protocol, mechanism) = protocol(&account.credential);
    let mut arguments = json!({
        "bootstrap_servers": servers.split(',').collect::<Vec<_>>(),
        "security_protocol": protocol,
        "ssl_cafile": authority,
    });
    if let Some(mechanism) = mechanism {
        arguments["sasl_mechanism"] = mechanism.into();
    }
    match &account.credential {
        Credential::Password(password) => {
            arguments["sasl_plain_username"] = account.user.as_str().into();
            arguments["sasl_plain_password"] = password.expose().into();
        }
        Credential::Certificate(file) => {
            arguments["ssl_certfile"] = file.to_string_lossy().into();
            arguments["ssl_keyfile"] = file.to_string_lossy().into();
        }
        Credential::Token(_) => {}
    }
    format!("{arguments:#}\n")
}
