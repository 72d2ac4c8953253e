//! `caudal security init`, `add-key`, `promote-key` and `drop-key`. They change a file, and ask no broker.

use std::path::Path;

use caudal_net::authority::{Authority, KEY_FILE, KEYS_MAX};
use serde_json::json;

use super::{digits, short};
use crate::cluster_key::{self, KeySource};
use crate::confirm::confirm;
use crate::context::Context;
use crate::failure::Failure;
use crate::private_file::{self, Mode};
use crate::table::Table;

pub(super) fn init(context: &Context) -> Result<(), Failure> {
    let path = context.key_flag.as_deref().unwrap_or(Path::new(KEY_FILE));
    if path.exists() {
        let why =
            "already exists and was not changed: to rotate the key, start with `caudal security add-key`";
        return Err(Failure::refused(format!("{} {why}", path.display())));
    }
    let key = generate()?;
    private_file::create(path, &key.secret_line())?;
    show(context, path, &[key], "start the brokers. Keep it secret: it grants full access to the cluster")
}

pub(super) fn add(context: &Context) -> Result<(), Failure> {
    edit(context, |keys| {
        if keys.len() == KEYS_MAX {
            return Err(Failure::refused(format!(
                "a key file can contain at most {KEYS_MAX} keys: drop one first"
            )));
        }
        let key = generate()?;
        let new = name(&key);
        keys.push(key);
        Ok(format!(
            "give clients the new output of `caudal security authority`. Then run: caudal security promote-key {new}"
        ))
    })
}

pub(super) fn promote(context: &Context, hash: &str) -> Result<(), Failure> {
    edit(context, |keys| {
        let at = position(keys, hash)?;
        keys[..=at].rotate_right(1);
        let next = keys.get(1).map(|old| format!(". Then run: caudal security drop-key {}", name(old)));
        Ok(format!("reissue the users' certificates and Kinesis keys{}", next.unwrap_or_default()))
    })
}

pub(super) fn remove(context: &Context, hash: &str, yes: bool) -> Result<(), Failure> {
    edit(context, |keys| {
        let at = position(keys, hash)?;
        let key = name(&keys.remove(at));
        if at == 0 {
            return Err(Failure::refused(format!(
                "key {key} is the signing key: first promote another key with `caudal security promote-key`"
            )));
        }
        confirm(
            &format!(
                "drop key {key}, which invalidates its certificates and Kinesis keys, and locks out clients that trust only this key"
            ),
            yes,
        )?;
        Ok("remove the old key from the clients' trusted CAs".to_owned())
    })
}

/// `change` returns what the user does next.
fn edit(
    context: &Context,
    change: impl FnOnce(&mut Vec<Authority>) -> Result<String, Failure>,
) -> Result<(), Failure> {
    let source = context.key.as_ref().ok_or_else(cluster_key::missing)?;
    let KeySource::File(path) = source else {
        return Err(Failure::refused(format!(
            "cannot modify the key in {source}: specify a key file with --cluster-key FILE"
        )));
    };
    let _locked = private_file::lock(path)?;
    let mut keys = source.read()?.authorities().to_vec();
    let next = change(&mut keys)?;
    private_file::replace(path, &keys.iter().map(Authority::secret_line).collect::<String>(), Mode::Kept)?;
    show(context, path, &keys, &next)
}

fn generate() -> Result<Authority, Failure> {
    Authority::generate().map_err(|error| Failure::refused(error.to_string()))
}

fn name(key: &Authority) -> String {
    short(&key.hash().to_string())
}

fn position(keys: &[Authority], hash: &str) -> Result<usize, Failure> {
    let mut found =
        (0..keys.len()).filter(|at| digits(&keys[*at].hash().to_string()).starts_with(digits(hash)));
    found.next().filter(|_| found.next().is_none()).ok_or_else(|| {
        // The argument is not repeated: it may be the key itself.
        let names: Vec<String> = keys.iter().map(name).collect();
        Failure::refused(format!("the hash must match exactly one key in the file: {}", names.join(", ")))
    })
}

fn show(context: &Context, path: &Path, keys: &[Authority], next: &str) -> Result<(), Failure> {
    let hashes: Vec<String> = keys.iter().map(|key| key.hash().to_string()).collect();
    if context.json {
        return context.print_json(&json!({"file": path.to_string_lossy(), "authorities": hashes}));
    }
    let mut table = Table::new(&["authority", "use"]);
    for (at, hash) in hashes.into_iter().enumerate() {
        table.row([hash, if at == 0 { "signing" } else { "trusted" }.to_owned()]);
    }
    context.print_table(&table)?;
    context.note(&format!("wrote {}: copy it to every broker's host, and {next}", path.display()));
    Ok(())
}
