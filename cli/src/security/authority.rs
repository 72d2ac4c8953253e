//! `caudal security authority`: what this command verifies brokers with, for other clients.

use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use caudal_client::Admin;
use caudal_net::authority::ClusterKey;
use serde_json::json;

use crate::cluster_key;
use crate::context::{Context, print};
use crate::failure::Failure;

/// The bytes that make one line of PEM.
const PEM_LINE_BYTES: usize = 48;

/// How brokers are verified.
#[derive(Clone)]
pub(crate) enum Trust {
    /// By the cluster key: its hashes, separated by commas, and its certificates.
    Key {
        hashes: String,
        pem: String,
    },
    File(PathBuf),
    System,
}

impl Trust {
    /// What the connection of `admin` uses. A key that lies here may be another cluster's, so the profile comes first.
    pub(crate) fn of(context: &Context, admin: &Admin) -> Result<Trust, Failure> {
        if let Some(path) = context.profile.authority_file() {
            return Ok(Trust::File(std::path::absolute(path).unwrap_or_else(|_| path.to_owned())));
        }
        Ok(match (admin.authority_certificate(), context.profile.authority(), &context.key) {
            (Some(der), Some(hashes), _) => {
                let lines: String =
                    der.chunks(PEM_LINE_BYTES).map(|line| STANDARD.encode(line) + "\n").collect();
                let pem = format!("-----BEGIN CERTIFICATE-----\n{lines}-----END CERTIFICATE-----\n");
                Trust::Key { hashes: hashes.split_whitespace().collect(), pem }
            }
            (Some(_), None, Some(key)) => Trust::of_key(&key.read()?),
            _ => Trust::System,
        })
    }

    fn of_key(key: &ClusterKey) -> Trust {
        Trust::Key { hashes: cluster_key::hashes(key), pem: key.authorities_pem() }
    }

    /// The key of a profile, and its value.
    pub(crate) fn setting(&self) -> (&'static str, String) {
        match self {
            Trust::Key { hashes, .. } => ("authority", hashes.clone()),
            Trust::File(path) => ("authority_file", path.display().to_string()),
            Trust::System => ("authority", "system".to_owned()),
        }
    }
}

pub(super) async fn run(context: &Context, as_pem: bool) -> Result<(), Failure> {
    let trust = match &context.key {
        Some(key) => Trust::of_key(&key.read()?),
        None if context.profile.authority().is_some() => {
            Trust::of(context, &context.connect().await?.admin())?
        }
        None => Trust::System,
    };
    let Trust::Key { hashes, pem } = trust else { return Err(cluster_key::missing()) };
    if context.json {
        return context
            .print_json(&json!({"authorities": hashes.split(',').collect::<Vec<_>>(), "pem": pem}));
    }
    print(if as_pem { pem } else { hashes + "\n" }.as_bytes())
}
