//! Sets a user's credential, and hands it over: as a profile, as another client's settings, or by itself.

use std::path::PathBuf;

use caudal_client::administration::access::{User, UserBuilder};
use caudal_client::{Admin, Error};
use caudal_proto::secret::Secret;
use serde_json::json;

use super::clients::{self, ClientKind};
use super::properties::Properties;
use super::save::Saving;
use super::{certificate, list, password};
use crate::context::{Context, print};
use crate::escape::shell_word;
use crate::failure::{Code, Failure};
use crate::private_file::failed;
use crate::security::Trust;

#[derive(Debug, clap::Args)]
pub(super) struct Login {
    /// Read the password from stdin, or prompt for it on a terminal
    #[arg(long, conflicts_with = "password_file")]
    password_stdin: bool,
    /// Read the password from a file
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Save the credentials as a profile for --profile [default: the user name]
    #[arg(long, value_name = "PROFILE", require_equals = true)]
    save: Option<Option<String>>,
    /// Print the configuration for this client, including the password if there is one
    #[arg(long = "for", value_enum, value_name = "CLIENT")]
    client: Option<ClientKind>,
    /// With --for: the CA certificate for the brokers' tls.certificate, if the system does not trust it
    #[arg(long, value_name = "FILE", requires = "client")]
    ca_file: Option<PathBuf>,
}

/// How a user authenticates.
#[derive(Clone)]
pub(super) enum Credential {
    Password(Secret),
    /// A PEM file with a certificate and its private key.
    Certificate(PathBuf),
    /// A file with a token of the OpenID provider. Kafka clients get the token themselves.
    Token(PathBuf),
}

/// All that a client needs to log in.
#[derive(Clone)]
pub(super) struct Account {
    pub(super) brokers: String,
    pub(super) trust: Trust,
    pub(super) user: String,
    pub(super) credential: Credential,
}

impl Account {
    async fn new(
        context: &Context,
        admin: &Admin,
        user: &str,
        credential: Credential,
    ) -> Result<Account, Failure> {
        let mut brokers = context.config.brokers.clone();
        let others = admin.broker_addresses().await?.into_values();
        brokers.extend(others.filter(|other| !other.is_empty() && !context.config.brokers.contains(other)));
        let trust = Trust::of(context, admin)?;
        Ok(Account { brokers: brokers.join(","), trust, user: user.to_owned(), credential })
    }

    /// The keys of a profile, and their values.
    pub(super) fn settings(&self) -> Vec<(&'static str, String)> {
        let mut settings = vec![("brokers", self.brokers.clone()), self.trust.setting()];
        match &self.credential {
            Credential::Password(password) => {
                settings.extend([("user", self.user.clone()), ("password", password.expose().to_owned())]);
            }
            Credential::Certificate(file) => settings.push(("certificate_file", file.display().to_string())),
            Credential::Token(file) => settings.push(("token_file", file.display().to_string())),
        }
        settings
    }
}

impl Login {
    /// Creates a user that authenticates with a certificate or a token. With `--for` and no subject, it also gets a certificate
    /// from the cluster key.
    pub(super) async fn create_without_password(
        self,
        context: &Context,
        name: &str,
        properties: Properties,
    ) -> Result<(), Failure> {
        let admin = context.connect().await?.admin();
        let Some(kind) = self.client else {
            return list::show_one(context, properties.apply(admin.user(name)).create().await?);
        };
        let has_subject = properties.has_certificate_subject();
        let by_token = properties.has_oidc_subject() && !has_subject;
        let file = certificate::default_file(name, if by_token { "token" } else { "pem" });
        let file = std::path::absolute(&file).map_err(|error| failed(&file, error))?;
        let shown = file.display();
        let (mut key, mut credential) = (None, Credential::Certificate(file.clone()));
        let advice = if by_token {
            credential = Credential::Token(file.clone());
            kind.token_advice().to_owned()
        } else if has_subject {
            format!("put its private key and its certificate chain into {shown}, which the settings refer to")
        } else if context.key.is_none() {
            format!(
                "create {shown} with `caudal user certificate {}`, which requires the cluster key",
                shell_word(name)
            )
        } else if file.exists() {
            return Err(Failure::refused(format!(
                "{shown} already exists: move or delete it so that the certificate can be written"
            )));
        } else {
            key = Some(certificate::signing_key(context, &admin).await?);
            format!("wrote its certificate and private key to {shown}, which the settings refer to")
        };
        let account = Account::new(context, &admin, name, credential).await?;
        let settings = clients::settings(context, &admin, (kind, self.ca_file.as_deref()), &account).await?;

        let user = properties.apply(admin.user(name)).create().await?;

        key.map_or(Ok(()), |key| certificate::write(&key, user.id, &file)).map_err(|why| {
            Failure::new(
                Code::Partly,
                format!("the user was created without a certificate: {why}; issue one with `caudal user certificate`"),
            )
        })?;
        context.note(&format!("created user {name}; {advice}"));
        match context.json {
            true => context.print_json(&json!({"user": list::document(&user), "settings": settings})),
            false => print(settings.as_bytes()),
        }
    }

    /// `change` creates or alters the user. What can fail is tried before it, so that a drawn password is not lost.
    pub(super) async fn set(
        self,
        context: &Context,
        name: &str,
        change: impl AsyncFnOnce(UserBuilder) -> Result<User, Error>,
    ) -> Result<User, Failure> {
        let admin = context.connect().await?.admin();
        let (password, is_drawn) = match &self.password_file {
            Some(path) => (password::from_file(path)?, false),
            None if self.password_stdin => (password::from_stdin().await?, false),
            None => (password::draw()?, true),
        };
        let account = Account::new(context, &admin, name, Credential::Password(password.clone())).await?;
        let profile = self.save.map(|profile| profile.unwrap_or_else(|| name.to_owned()));
        let saving = profile.as_deref().map(|profile| Saving::prepare(profile, &account)).transpose()?;
        let settings = match self.client {
            Some(kind) => {
                Some(clients::settings(context, &admin, (kind, self.ca_file.as_deref()), &account).await?)
            }
            None => None,
        };

        if settings.is_some() || (is_drawn && profile.is_none()) {
            crate::private_file::restrict_stdout()?;
        }

        let user = change(admin.user(name).password(password.expose())).await?;

        if let Some((saving, profile)) = saving.zip(profile.as_ref()) {
            let lost = |why| {
                Failure::new(
                    Code::Partly,
                    format!(
                        "the password was set but could not be saved: {why}; set a new one with `caudal user password`"
                    ),
                )
            };
            let path = saving.write().map_err(lost)?;
            context.note(&format!(
                "saved in {}; try: caudal --profile {} topic list",
                path.display(),
                shell_word(profile)
            ));
        }
        let shown = (is_drawn && profile.is_none() && settings.is_none()).then(|| password.expose());
        if context.json {
            context.print_json(&json!({"user": list::document(&user), "password": shown, "profile": profile, "settings": settings}))?;
        } else if let Some(password) = shown {
            context.note("generated password (it cannot be shown again):");
            print(format!("{password}\n").as_bytes())?;
        } else if let Some(settings) = settings {
            print(settings.as_bytes())?;
        }
        Ok(user)
    }
}
