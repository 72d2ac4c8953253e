//! `caudal serve --check`: prints the configuration that the broker would use.

use std::path::Path;

use caudal_broker::config::{Config, Setting, Source};
use caudal_broker::runtime::net::tls::Renewal;
use caudal_broker::server::{OidcKeys, Webhooks, check_secured};
use serde::Serialize;

use super::{Args, cannot_start};
use crate::context::Context;
use crate::failure::Failure;
use crate::table::Table;

#[derive(Serialize)]
struct Document {
    settings: Vec<SettingDocument>,
    /// The hashes of the cluster keys; the first signs.
    authorities: Vec<String>,
}

#[derive(Serialize)]
struct SettingDocument {
    key: String,
    value: Option<String>,
    from: String,
}

/// Prints every key with its value and the source of the value. Keys, secrets and certificates are read as a start reads them.
pub(super) fn show(
    context: &Context,
    args: &Args,
    config: &Config,
    settings: Vec<Setting>,
) -> Result<(), Failure> {
    check_secured(config).map_err(cannot_start)?;
    OidcKeys::open(config).map_err(cannot_start)?;
    Webhooks::open(config).map_err(cannot_start)?;
    let renewal = Renewal::open(config, Default::default(), 0).map_err(cannot_start)?;
    let authorities = renewal.map(|renewal| renewal.tls().authorities()).unwrap_or_default();
    let file = args.config.as_deref().map_or(String::new(), |path| path.display().to_string());
    let settings = settings.into_iter().map(|Setting { key, value, source }| {
        let from = match source {
            Source::Default => "default",
            Source::File => file.as_str(),
            Source::Set if key == "cluster.seeds" && args.seeds.is_some() => "--seeds",
            Source::Set => "--set",
            Source::Found => "found",
            Source::Host => "node.host",
        };
        let (value, from) = match key.as_str() {
            "data.dir" => {
                (Some(whole(&config.data_dir)), args.data_dir.as_ref().map_or(from, |_| "--data-dir"))
            }
            "log.format" if args.log_format.is_some() => {
                (args.log_format.map(|format| format.name().to_owned()), "--log-format")
            }
            _ => (value, from),
        };
        SettingDocument { value, from: from.to_owned(), key }
    });
    let document = Document { settings: settings.collect(), authorities };
    if context.json {
        return context.print_json(&document);
    }
    let mut table = Table::new(&["key", "value", "source"]);
    for SettingDocument { key, value, from } in document.settings {
        table.row([key, value.unwrap_or_else(|| "-".to_owned()), from]);
    }
    for hash in document.authorities {
        table.row(["(authority)".to_owned(), hash, "security.key".to_owned()]);
    }
    context.print_table(&table)
}

/// The absolute path of a folder: a relative one depends on where the broker is started.
fn whole(folder: &Path) -> String {
    std::path::absolute(folder).unwrap_or_else(|_| folder.to_owned()).display().to_string()
}
