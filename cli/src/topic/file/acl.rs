//! The declaration of ACLs, which has the words of `caudal access allow` and `caudal access deny`.

use std::net::IpAddr;

use caudal_client::administration::access::{Resource, Rule};

use super::entry::{Entry, unknown};
use crate::access::Rights;

const KEYS: [&str; 8] = ["user", "allow", "deny", "topics", "groups", "transactional-ids", "cluster", "host"];

/// One `[[acl]]` table, while it is read.
#[derive(Default)]
pub(super) struct AclTable {
    rights: Rights,
    /// `None` until the operations are read.
    deny: Option<bool>,
}

impl AclTable {
    /// The error completes a sentence that begins with the key.
    pub(super) fn add(&mut self, entry: &Entry) -> Result<(), String> {
        let rights = &mut self.rights;
        match entry.key.as_str() {
            "user" => rights.user = entry.text()?,
            "allow" | "deny" if self.deny.is_some() => {
                return Err("needs its own [[acl]] table: one table either allows or denies".to_owned());
            }
            key @ ("allow" | "deny") => {
                rights.rights = entry.names()?.join(",");
                self.deny = Some(key == "deny");
            }
            "topics" => rights.topics = entry.names()?,
            "groups" => rights.group = entry.words()?,
            "transactional-ids" => rights.transactional_id = entry.words()?,
            "cluster" => rights.cluster = entry.flag()?,
            "host" => {
                let address = entry.text()?.trim().parse::<IpAddr>().map_err(|_| "must be one IP address")?;
                rights.host = Some(address.to_canonical());
            }
            "password" => {
                return Err(
                    "does not belong in this file: create the user with `caudal user create`".to_owned()
                );
            }
            key => return Err(unknown(key, &KEYS, &[("operations", "allow"), ("queues", "groups")])),
        }
        Ok(())
    }

    /// The brokers cannot validate ACLs without applying them, so their names are checked here.
    pub(super) fn rules(&self) -> Result<Vec<Rule>, String> {
        let deny = self.deny.ok_or("it has no operations: add allow = [\"OPERATION\"], or deny")?;
        let rules = self.rights.rules(deny).map_err(|failure| failure.to_string())?;

        let is_foreign = |letter: char| !letter.is_ascii_alphanumeric() && !"._-".contains(letter);
        let is_invalid = |rule: &&Rule| match rule.resource {
            Resource::Cluster => false,
            Resource::Topic if rule.name != "*" && rule.name.contains(is_foreign) => true,
            _ => rule.name.is_empty(),
        };
        match rules.iter().find(is_invalid) {
            Some(rule) => {
                Err(format!("no {} can have the name {:?}: correct it", rule.resource.name(), rule.name))
            }
            None => Ok(rules),
        }
    }
}
