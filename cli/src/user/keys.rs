//! `caudal user key`, `keys` and `revoke-key`.

use std::path::PathBuf;

use aws_lc_rs::encoding::AsDer;
use aws_lc_rs::rsa;
use aws_lc_rs::signature::KeyPair;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use caudal_client::UserKey;
use serde_json::{Value, json};

use super::certificate::default_file;
use crate::confirm::confirm;
use crate::context::Context;
use crate::failure::{Code, Failure};
use crate::private_file;
use crate::table::Table;
use crate::values::show_time;

/// Reserved by RFC 6761: it never resolves.
const DOMAIN: &str = "caudal.invalid";

const EXAMPLES: &str = "Examples:
  caudal user key billing --for pubsub
  caudal user key billing --for pubsub --project shop --file /etc/billing/caudal.json";

/// Create a key for Pub/Sub clients, and write it to a credentials file
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Args {
    /// The user
    name: String,
    /// The clients that will use the key
    #[arg(long = "for", value_enum, value_name = "CLIENT")]
    kind: Kind,
    /// Output file, which must not exist [default: NAME.json]
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// The project of clients that specify none; it does not limit the key
    #[arg(long, value_name = "ID", default_value = "default")]
    project: String,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Kind {
    /// A service account file for Google's Pub/Sub clients
    Pubsub,
}

pub(super) async fn create(context: &Context, args: Args) -> Result<(), Failure> {
    let Args { name, kind: Kind::Pubsub, file, project } = args;
    let file = file.unwrap_or_else(|| default_file(&name, "json"));
    let path = file.to_string_lossy();
    if file.symlink_metadata().is_ok() {
        return Err(Failure::refused(format!("{path} already exists: move it, or pass --file FILE")));
    }
    let admin = context.connect().await?.admin();
    let failed = |_| Failure::refused("cannot generate an RSA key");
    let pair = rsa::KeyPair::generate(rsa::KeySize::Rsa2048).map_err(failed)?;
    let private_key = pair.as_der().map_err(failed)?;
    let key = admin.add_pubsub_key(&name, pair.public_key().as_ref()).await?;
    if let Err(failure) = private_file::create(&file, &service_account(&key, private_key.as_ref(), &project))
    {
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
        "wrote key {} of {name} to {path}: set GOOGLE_APPLICATION_CREDENTIALS to its path, and give the client a \
         broker's address and the CA from `caudal security authority --pem`",
        key.id
    ));
    Ok(())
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
    let mut table = Table::new(&["user", "id", "for", "created"]);
    for key in keys {
        table.row([key.user, key.id, key.kind, show_time(key.created_ms)]);
    }
    context.print_table(&table)
}

pub(super) async fn revoke(context: &Context, name: &str, id: &str, yes: bool) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    confirm(&format!("revoke key {id} of user {name}, which stops the clients that use it"), yes)?;
    admin.revoke_user_key(name, id).await?;
    context.note(&format!("revoked key {id} of user {name}"));
    if context.json { context.print_json(&json!({"user": name, "revoked": id})) } else { Ok(()) }
}

fn document(key: &UserKey) -> Value {
    json!({"user": key.user, "id": key.id, "kind": key.kind, "created_ms": key.created_ms})
}
