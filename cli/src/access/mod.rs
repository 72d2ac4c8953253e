//! `caudal access`: allow, deny, revoke, list, explain.

mod rights;

use caudal_client::administration::access::{Resource, Rule};
use clap::Subcommand;
use serde::Serialize;
use serde_json::{Value, json};

pub(crate) use rights::{Rights, command, effect, written};

use crate::cluster::outdated::confirm_revocation;
use crate::concurrency::concurrently;
use crate::context::Context;
use crate::counted::counted;
use crate::failure::Failure;
use crate::table::Table;

const EXAMPLES: &str = "Examples:
  caudal access allow alice consume 'orders-*' --group billing
  caudal access allow shop produce orders-eu
  caudal access allow prometheus describe --cluster";

/// Manage ACL rules; anything that no rule allows is denied
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Add ACL rules that allow operations
    #[command(after_help = EXAMPLES, alias = "grant")]
    Allow(Rights),
    /// Add ACL rules that deny operations; they take precedence over allow rules
    #[command(after_help = "Examples:\n  caudal access deny alice all orders-secret")]
    Deny(Rights),
    /// Remove ACL rules; pass the same arguments that added them
    #[command(
        after_help = "Examples:\n  caudal access revoke shop produce orders-eu\n  caudal access revoke alice all orders-secret --deny"
    )]
    Revoke {
        #[command(flatten)]
        rights: Rights,
        /// Remove deny rules instead of allow rules
        #[arg(long)]
        deny: bool,
    },
    /// List ACL rules
    #[command(after_help = "Examples:\n  caudal access list\n  caudal access list alice", alias = "ls")]
    List {
        /// List only the rules that apply to this user
        user: Option<String>,
    },
    /// Show whether a user is allowed an operation, and which rule applies
    #[command(after_help = "Examples:\n  caudal access explain alice consume orders-eu --group billing")]
    Explain(Rights),
}

/// A rule in JSON.
#[derive(Serialize)]
pub(crate) struct RuleDocument {
    user: String,
    effect: &'static str,
    operation: &'static str,
    resource: &'static str,
    name: String,
    prefixed: bool,
    host: Option<String>,
}

impl From<Rule> for RuleDocument {
    fn from(rule: Rule) -> Self {
        let effect = effect(&rule);
        let Rule { user, operation, resource, name, prefixed, host, .. } = rule;
        RuleDocument {
            user,
            effect,
            operation: operation.name(),
            resource: resource.name(),
            name,
            prefixed,
            host,
        }
    }
}

/// Runs one of the commands.
pub(crate) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    match args.verb {
        Verb::Allow(rights) => {
            add(context, rights.rules(false)?).await?;
            if rights.consumes_without_group() {
                context
                    .note("a consumer that joins a group also needs a rule for the group: add --group NAME");
            }
            Ok(())
        }
        Verb::Deny(rights) => add(context, rights.rules(true)?).await,
        Verb::Revoke { rights, deny } => revoke(context, rights.rules(deny)?).await,
        Verb::List { user } => {
            show(context, context.connect().await?.admin().list_rules(user.as_deref()).await?, json!({}))
        }
        Verb::Explain(rights) => explain(context, rights.rules(false)?).await,
    }
}

async fn add(context: &Context, rules: Vec<Rule>) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let deny = rules.iter().find(|rule| rule.deny).cloned();
    if let Some(rule) = &deny
        && admin.explain_access(rule).await.is_ok_and(|explanation| explanation.admin)
    {
        return Err(Failure::refused(format!(
            "nothing was denied: {} is an admin, and ACLs do not apply to admins; first run `caudal user alter` with \
             --admin=false",
            rule.user
        )));
    }

    let added = admin.alter_rules(&[], &rules).await?.added;
    show(context, rules, json!({"added": added}))?;
    context.note(&format!("added {}", counted(added.into(), "rule")));
    if deny.is_some() { confirm_revocation(&admin).await } else { Ok(()) }
}

/// A mistyped name must not look like a right that has ended. So every rule must exist.
async fn revoke(context: &Context, rules: Vec<Rule>) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let there = admin.list_rules(None).await?;
    if let Some(rule) = rules.iter().find(|rule| !there.contains(rule)) {
        let rule = command(rule);
        return Err(Failure::refused(format!(
            "nothing was revoked: there is no rule `{rule}`; check `caudal access list`, and pass --deny for a deny rule"
        )));
    }
    let removed = admin.alter_rules(&rules, &[]).await?.removed;
    show(context, rules, json!({"removed": removed}))?;
    context.note(&format!("removed {}", counted(removed.into(), "rule")));
    confirm_revocation(&admin).await
}

fn show(context: &Context, rules: Vec<Rule>, mut document: Value) -> Result<(), Failure> {
    if context.json {
        document["rules"] = json!(rules.into_iter().map(RuleDocument::from).collect::<Vec<_>>());
        return context.print_json(&document);
    }
    let mut table = Table::new(&["user", "effect", "operation", "resource", "name", "host"]);
    for rule in &rules {
        let host = rule.host.as_deref().unwrap_or("*");
        table.row(
            [&rule.user, effect(rule), rule.operation.name(), rule.resource.name(), &name(rule), host]
                .map(str::to_owned),
        );
    }
    context.print_table(&table)
}

fn name(rule: &Rule) -> String {
    if rule.resource == Resource::Cluster { "-".to_owned() } else { written(rule) }
}

async fn explain(context: &Context, wanted: Vec<Rule>) -> Result<(), Failure> {
    if let Some(rule) = wanted.iter().find(|rule| rule.prefixed || rule.name == "*") {
        return Err(Failure::usage(format!(
            "{:?} is a pattern, and the result may differ between matching names: specify one name",
            name(rule)
        )));
    }
    let admin = context.connect().await?.admin();
    let mut table = Table::new(&["operation", "resource", "name", "result", "reason"]);
    let (mut checks, mut allowed) = (Vec::new(), true);
    let explanations = concurrently(wanted.iter().map(|wanted| admin.explain_access(wanted))).await;
    for (wanted, found) in wanted.iter().zip(explanations) {
        let found = found?;
        let why = match &found.rule {
            _ if found.admin => "the user is an admin".to_owned(),
            Some(rule) => format!("the rule `{}`", command(rule)),
            None => "no rule allows it".to_owned(),
        };
        let (operation, resource) = (wanted.operation.name(), wanted.resource.name());
        table.row(
            [operation, resource, &name(wanted), if found.allowed { "allowed" } else { "denied" }, &why]
                .map(str::to_owned),
        );
        allowed &= found.allowed;
        checks.push(json!({
            "operation": operation, "resource": resource, "name": wanted.name,
            "allowed": found.allowed, "admin": found.admin, "rule": found.rule.map(RuleDocument::from),
        }));
    }
    if context.json {
        context.print_json(&json!({"allowed": allowed, "checks": checks}))
    } else {
        context.print_table(&table)
    }
}
