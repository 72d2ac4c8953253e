//! `caudal security`: the cluster key, and how far the brokers are secured.

mod authority;
mod keys;
mod status;

use clap::Subcommand;

pub(crate) use authority::Trust;

use crate::context::Context;
use crate::failure::Failure;

const EXAMPLES: &str = "Examples:
  caudal security init
  caudal security status -b 10.0.0.1
  caudal security authority --pem > authority.pem";

/// Manage the cluster key, which enables TLS and authentication, and check the security status
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Create cluster.key; brokers that have it use TLS and require authentication
    #[command(
        after_help = "Examples:\n  caudal security init\n  caudal security init --cluster-key /etc/caudal/cluster.key"
    )]
    Init,
    /// Show each broker's keys, and the clients that lack TLS, credentials or permissions
    #[command(after_help = "Examples:\n  caudal security status -b 10.0.0.1")]
    Status,
    /// Print the certificate authority (CA) with which clients verify the brokers; it is not secret
    #[command(
        after_help = "Examples:\n  caudal security authority\n  caudal security authority --pem > authority.pem"
    )]
    Authority {
        /// Print PEM certificates instead of hashes, for Kafka clients, curl and Prometheus
        #[arg(long)]
        pem: bool,
    },
    /// Key rotation, step 1: add a new key that is trusted but does not sign yet
    #[command(after_help = "Examples:\n  caudal security add-key")]
    AddKey,
    /// Key rotation, step 2: make a key the signing key
    #[command(after_help = "Examples:\n  caudal security promote-key 3fa9c2d1")]
    PromoteKey {
        /// The hash of the key, or a unique prefix of it
        hash: String,
    },
    /// Key rotation, step 3: remove a key from the key file
    #[command(after_help = "Examples:\n  caudal security drop-key 77b04e6a")]
    DropKey {
        /// The hash of the key, or a unique prefix of it
        hash: String,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
}

/// Runs one of the commands.
pub(crate) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    match args.verb {
        Verb::Init => keys::init(context),
        Verb::Status => status::run(context).await,
        Verb::Authority { pem } => authority::run(context, pem).await,
        Verb::AddKey => keys::add(context),
        Verb::PromoteKey { hash } => keys::promote(context, &hash),
        Verb::DropKey { hash, yes } => keys::remove(context, &hash, yes),
    }
}

/// The first digits of a hash: enough to tell the keys of a cluster apart.
pub(crate) fn short(hash: &str) -> String {
    digits(hash).chars().take(8).collect()
}

fn digits(hash: &str) -> &str {
    hash.strip_prefix("sha256:").unwrap_or(hash)
}
