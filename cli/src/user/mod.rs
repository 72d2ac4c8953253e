//! `caudal user`: create, list, alter, password, delete, certificate, key, keys, revoke-key.

mod broker_ca;
mod certificate;
mod clients;
mod keys;
mod list;
mod login;
mod password;
mod properties;
mod save;

use std::time::Duration;

use caudal_client::administration::access::UserBuilder;
use clap::Subcommand;
use serde_json::json;

use login::Login;
use properties::Properties;

use crate::cluster::outdated::confirm_revocation;
use crate::confirm::confirm;
use crate::context::Context;
use crate::failure::Failure;
use crate::values::parse_duration;

const EXAMPLES: &str = "Examples:
  caudal user create alice --admin -b 10.0.0.1 --save
  caudal user create billing --for kafka > client.properties
  caudal user create shop --password-stdin --produce-quota 10MiB";

/// Manage the users of a secured cluster
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Create a user; a password is generated unless you provide one
    #[command(after_help = EXAMPLES, alias = "add")]
    Create {
        /// The user
        name: String,
        #[command(flatten)]
        login: Login,
        /// Create no password; the user authenticates with a certificate (mTLS) or a token
        #[arg(long, conflicts_with_all = ["password_stdin", "password_file", "save"])]
        no_password: bool,
        #[command(flatten)]
        properties: Properties,
    },
    /// List users with their credentials and quotas
    #[command(after_help = "Examples:\n  caudal user list", alias = "ls")]
    List,
    /// Change a user's quotas, subjects or admin status
    #[command(
        after_help = "Examples:\n  caudal user alter shop --fetch-quota 50MiB\n  caudal user alter alice --admin=false"
    )]
    Alter {
        /// The user
        #[arg(requires = "Properties")]
        name: String,
        #[command(flatten)]
        properties: Properties,
    },
    /// Change a user's password; a password is generated unless you provide one
    #[command(
        after_help = "Examples:\n  caudal user password alice --save\n  caudal user password billing --keep-old 7d"
    )]
    Password {
        /// The user
        name: String,
        #[command(flatten)]
        login: Login,
        /// How long the old password remains valid [default: it expires immediately]
        #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
        keep_old: Option<Duration>,
    },
    /// Delete a user, including its ACL rules, credentials and certificates
    #[command(after_help = "Examples:\n  caudal user delete alice", alias = "rm")]
    Delete {
        /// The user
        name: String,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
    Certificate(certificate::Args),
    Key(keys::Args),
    /// List the keys of users
    #[command(after_help = "Examples:\n  caudal user keys\n  caudal user keys billing")]
    Keys {
        /// Only the keys of this user
        name: Option<String>,
    },
    /// Revoke a user's key, and end the streams that use it
    #[command(after_help = "Examples:\n  caudal user revoke-key billing KEY_ID")]
    RevokeKey {
        /// The user
        name: String,
        /// The key's id, from `caudal user keys`
        id: String,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
}

/// Runs one of the commands.
pub(crate) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    match args.verb {
        Verb::Create { name, no_password: true, login, properties } => {
            login.create_without_password(context, &name, properties).await
        }
        Verb::Create { name, login, properties, .. } => {
            let user = login.set(context, &name, async |user| properties.apply(user).create().await).await?;
            let rights =
                if user.admin { "is an admin" } else { "needs ACL rules: see `caudal access allow --help`" };
            context.note(&format!("created user {name}, which {rights}"));
            Ok(())
        }
        Verb::List => list::run(context).await,
        Verb::Alter { name, properties } => {
            let admin = context.connect().await?.admin();
            let user = properties.apply(admin.user(name)).alter().await?;
            list::show_one(context, user)?;
            confirm_revocation(&admin).await
        }
        Verb::Password { name, login, keep_old } => {
            let change =
                async |user: UserBuilder| user.keep_old_password(keep_old.unwrap_or_default()).alter().await;
            let old = list::old_password(&login.set(context, &name, change).await?);
            context.note(&format!(
                "changed the password of {name}; {}",
                old.as_deref().unwrap_or("the old password is no longer valid")
            ));
            // Users who have changed their own password can no longer connect.
            match context.connect().await {
                Ok(client) => confirm_revocation(&client.admin()).await,
                Err(_) => Ok(()),
            }
        }
        Verb::Delete { name, yes } => {
            let admin = context.connect().await?.admin();
            confirm(&format!("delete user {name} and its ACL rules, credentials and certificates"), yes)?;
            admin.delete_user(&name).await?;
            context.note(&format!("deleted user {name}"));
            if context.json {
                context.print_json(&json!({"deleted": name}))?;
            }
            confirm_revocation(&admin).await
        }
        Verb::Certificate(args) => certificate::run(context, args).await,
        Verb::Key(args) => keys::create(context, args).await,
        Verb::Keys { name } => keys::list(context, name).await,
        Verb::RevokeKey { name, id, yes } => keys::revoke(context, &name, &id, yes).await,
    }
}
