//! `caudal user key`, `keys` and `revoke-key`.

use std::path::PathBuf;

use aws_lc_rs::encoding::AsDer;
use aws_lc_rs::rsa;
use aws_lc_rs::signature::KeyPair;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use caudal_client::Admin;
use caudal_client::administration::access::UserKey;
use serde_json::{Value, json};

use super::certificate::default_file;
use crate::cluster::outdated::confirm_revocation;
use crate::confirm::confirm;
use crate::context::Context;
use crate::failure::{Code, Failure};
use crate::private_file;
use crate::security::short;
use crate::table::Table;
use crate::values::show_time;

/// Reserved by RFC 6761: it never resolves.
const DOMAIN: &str = "caudal.invalid";

const EXAMPLES: &str = "Examples:
  caudal user key billing --for pubsub
  caudal user key billing --for pubsub --project shop --file /etc/billing/caudal.json
  caudal user key billing --for kinesis";

/// Create a key for Pub/Sub or Kinesis clients, and write it to a credentials file
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Args {
    /// The user
    name: String,
    /// The clients that will use the key
    #[arg(long = "for", value_enum, value_name = "CLIENT")]
    kind: Kind,
    /// Output file, which must not exist [default: NAME.json for pubsub, NAME.credentials for kinesis]
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// The project of Pub/Sub clients that specify none; it does not limit the key [default: default]
    #[arg(long, value_name = "ID")]
    project: Option<String>,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Kind {
    /// A service account file for Google's Pub/Sub clients
    Pubsub,
    /// A shared credentials file for the AWS CLI and SDKs
    Kinesis,
}

pub(super) async fn create(context: &Context, args: Args) -> Result<(), Failure> {
    let Args { name, kind, file, project } = args;
    let (extension, variable) = match kind {
        Kind::Pubsub => ("json", "GOOGLE_APPLICATION_CREDENTIALS"),
        Kind::Kinesis if project.is_some() => return Err(Failure::usage("--project requires --for pubsub")),
        Kind::Kinesis => ("credentials", "AWS_SHARED_CREDENTIALS_FILE"),
    };
    let file = file.unwrap_or_else(|| default_file(&name, extension));
    let path = file.to_string_lossy();
    if file.symlink_metadata().is_ok() {
        return Err(Failure::refused(format!("{path} already exists: move it, or pass --file FILE")));
    }
    let admin = context.connect().await?.admin();
    let (key, credentials) = match kind {
        Kind::Pubsub => pubsub_key(&admin, &name, project.as_deref().unwrap_or("default")).await?,
        Kind::Kinesis => kinesis_key(&admin, &name).await?,
    };
    if let Err(failure) = private_file::create(&file, &credentials) {
        return Err(match admin.revoke_user_key(&name, &key.id).await {
            Ok(()) => failure,
            Err(_) => Failure::new(
                Code::Partly,
                format!("{failure}; remove the unusable key {} with `caudal user revoke-key`", key.id),
            ),
        });
    }
    if context.json {
        return context.print_json(&json!({"key": document(&key), "file": path}));
    }
    context.note(&format!(
        "wrote key {} of {name} to {path}: set {variable} to its path, and give the client a \
         broker's address and CA (by default, that of `caudal security authority --pem`)",
        key.id
    ));
    Ok(())
}

async fn kinesis_key(admin: &Admin, name: &str) -> Result<(UserKey, String), Failure> {
    let (key, secret) = admin.create_kinesis_key(name).await?;
    let (id, secret) = (&key.id, secret.expose());
    let credentials = format!("[default]\naws_access_key_id = {id}\naws_secret_access_key = {secret}\n");
    Ok((key, credentials))
}

async fn pubsub_key(admin: &Admin, name: &str, project: &str) -> Result<(UserKey, String), Failure> {
    let failed = |_| Failure::refused("cannot generate an RSA key");
    let pair = rsa::KeyPair::generate(rsa::KeySize::Rsa2048).map_err(failed)?;
    let private_key = pair.as_der().map_err(failed)?;
    let key = admin.add_pubsub_key(name, pair.public_key().as_ref()).await?;
    let credentials = service_account(&key, private_key.as_ref(), project);
    Ok((key, credentials))
}

/// Without `token_uri`, clients fall back to Google's. `universe_domain` is omitted, because naming Google's enables lookups
/// there, and clients reject any other unless they are configured for it.
fn service_account(key: &UserKey, private_key: &[u8], project: &str) -> String {
    let lines: String = private_key.chunks(48).map(|line| STANDARD.encode(line) + "\n").collect();
    let label = "PRIVATE KEY";
    let account = json!({
        "type": "service_account",
        "project_id": project,
        "private_key_id": key.id,
        "private_key": format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n"),
        "client_email": format!("{}@{DOMAIN}", key.user),
        "client_id": key.user,
        "token_uri": format!("https://{DOMAIN}/token"),
    });
    format!("{account:#}\n")
}

pub(super) async fn list(context: &Context, name: Option<String>) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let mut keys = admin.list_user_keys().await?;
    if let Some(name) = name {
        keys.retain(|key| key.user == name);
        if keys.is_empty() && admin.list_users().await?.iter().all(|user| user.name != name) {
            return Err(Failure::refused(format!("user {name:?} does not exist: see `caudal user list`")));
        }
    }
    if context.json {
        return context.print_json(&json!({"keys": keys.iter().map(document).collect::<Vec<_>>()}));
    }
    let mut table = Table::new(&["user", "id", "for", "created", "cluster key"]);
    for key in keys {
        let cluster_key = authority(&key).map_or("-".to_owned(), short);
        table.row([key.user, key.id, key.kind, show_time(key.created_ms), cluster_key]);
    }
    context.print_table(&table)
}

pub(super) async fn revoke(context: &Context, name: &str, id: &str, yes: bool) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    confirm(&format!("revoke key {id} of user {name}, which stops the clients that use it"), yes)?;
    admin.revoke_user_key(name, id).await?;
    context.note(&format!("revoked key {id} of user {name}"));
    if context.json {
        context.print_json(&json!({"user": name, "revoked": id}))?;
    }
    confirm_revocation(&admin).await
}

fn document(key: &UserKey) -> Value {
    json!({"user": key.user, "id": key.id, "kind": key.kind, "created_ms": key.created_ms, "authority": authority(key)})
}

/// The hash of the cluster key that an access key depends on.
fn authority(key: &UserKey) -> Option<&str> {
    str::from_utf8(&key.public_key).ok().filter(|_| key.kind == "kinesis")
}
