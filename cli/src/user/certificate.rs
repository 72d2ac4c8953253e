//! `caudal user certificate`.

use std::path::{Path, PathBuf};

use caudal_client::Admin;
use caudal_net::authority::{ClusterKey, Role};
use serde_json::json;

use crate::context::Context;
use crate::failure::Failure;
use crate::{cluster_key, private_file};

const EXAMPLES: &str = "Examples:
  caudal user certificate billing
  caudal user certificate billing --file /etc/billing/caudal.pem";

/// Issue a client certificate and private key for mTLS; requires the cluster key
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Args {
    /// The user
    name: String,
    /// Output file, which must not exist [default: NAME.pem]
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
}

/// The cluster key, if the brokers have it: in the cluster of another key, the same id may be another user's.
pub(super) async fn signing_key(context: &Context, admin: &Admin) -> Result<ClusterKey, Failure> {
    let source = context.key.as_ref().ok_or_else(cluster_key::missing)?;
    let key = source.read()?;
    if !admin.describe_security(None).await?.authorities.contains(&key.signer().hash().to_string()) {
        return Err(Failure::refused(format!(
            "the brokers do not have the signing key of {source}: see `caudal security status`"
        )));
    }
    Ok(key)
}

/// Writes a new certificate of a user, with its private key.
pub(super) fn write(key: &ClusterKey, user: u64, file: &Path) -> Result<(), Failure> {
    let issued = key.signer().issue(Role::User(user)).map_err(|error| Failure::refused(error.to_string()))?;
    private_file::create(file, &(issued.certificate_pem() + &issued.secret_key_pem()))
}

/// A user's file in the working directory.
pub(super) fn default_file(user: &str, extension: &str) -> PathBuf {
    format!("{}.{extension}", user.replace('/', "_")).into()
}

pub(super) async fn run(context: &Context, Args { name, file }: Args) -> Result<(), Failure> {
    context.key.as_ref().ok_or_else(cluster_key::missing)?;
    let admin = context.connect().await?.admin();
    let key = signing_key(context, &admin).await?;
    let authority = key.signer().hash().to_string();
    let user = admin.list_users().await?.into_iter().find(|user| user.name == name);
    let user = user.ok_or_else(|| {
        Failure::refused(format!("user {name:?} does not exist: create it with `caudal user create`"))
    })?;
    let file = file.unwrap_or_else(|| default_file(&name, "pem"));
    write(&key, user.id, &file)?;
    let file = file.to_string_lossy();
    if context.json {
        return context.print_json(&json!({"name": name, "file": file, "authority": authority}));
    }
    context.note(&format!(
        "wrote {file}, which authenticates {name} until the user is deleted: set CAUDAL_CERTIFICATE_FILE to its path"
    ));
    Ok(())
}
