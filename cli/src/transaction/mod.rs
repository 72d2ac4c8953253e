//! `caudal transaction`: list, describe, abort.

mod document;

use clap::Subcommand;
use serde::Serialize;

use self::document::{Described, Summary};
use crate::confirm::confirm_unchanged;
use crate::context::{Context, tell};
use crate::counted::counted;
use crate::failure::{Code, Failure, code_of, one_line};
use crate::glob::matches;
use crate::tally::ErrorDocument;

const EXAMPLES: &str = "Examples:
  caudal transaction list
  caudal transaction describe billing-1
  caudal transaction abort billing-1 --dry-run";

/// Inspect and abort transactions
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// List unfinished transactions
    #[command(
        after_help = "Examples:\n  caudal transaction list\n  caudal transaction list 'billing-*' --all"
    )]
    List {
        /// List only matching transactional ids (* matches any text, ? matches one character)
        #[arg(value_name = "PATTERN")]
        pattern: Option<String>,
        /// Also list transactional ids without an unfinished transaction
        #[arg(long)]
        all: bool,
    },
    /// Show the state and the partitions of a transaction
    #[command(
        after_help = "Examples:\n  caudal transaction describe billing-1\n  caudal transaction describe billing-1 --output json"
    )]
    Describe {
        /// The transactional id
        #[arg(value_name = "ID")]
        id: String,
    },
    /// Abort an open transaction, so that consumers can read past it
    #[command(
        after_help = "Examples:\n  caudal transaction abort billing-1 --dry-run\n  caudal transaction abort billing-1 --yes"
    )]
    Abort {
        /// The transactional id
        #[arg(value_name = "ID")]
        id: String,
        /// Show what would be aborted without aborting it
        #[arg(long)]
        dry_run: bool,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Serialize)]
struct Listed {
    transactions: Vec<Summary>,
    errors: Vec<ErrorDocument>,
}

#[derive(Serialize)]
struct Aborted {
    dry_run: bool,
    #[serde(flatten)]
    transaction: Described,
}

/// Runs one of the commands.
pub(crate) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    match args.verb {
        Verb::List { pattern, all } => list(context, pattern.as_deref().unwrap_or("*"), all).await,
        Verb::Describe { id } => {
            let described = Described::new(context.connect().await?.admin().describe_transaction(&id).await?);
            if context.json {
                context.print_json(&described)
            } else {
                context.print_table(&described.table())
            }
        }
        Verb::Abort { id, dry_run, yes } => abort(context, &id, dry_run, yes).await,
    }
}

async fn list(context: &Context, pattern: &str, all: bool) -> Result<(), Failure> {
    let list = context.connect().await?.admin().list_transactions(!all).await?;
    let transactions = list.transactions.iter().filter(|one| matches(pattern, &one.id)).map(Summary::new);
    let errors = list.errors.iter().map(ErrorDocument::new);
    let document = Listed { transactions: transactions.collect(), errors: errors.collect() };
    if context.json {
        context.print_json(&document)?;
    } else {
        context.print_table(&document::table(&document.transactions))?;
    }
    let Some(first) = list.errors.first() else { return Ok(()) };
    for error in &list.errors {
        tell(&format!("error: {}", one_line(&error.to_string())));
    }
    let code = if document.transactions.is_empty() { code_of(first) } else { Code::Partly };
    Err(Failure::new(code, "the list may be incomplete because of the coordinator errors above; try again"))
}

async fn abort(context: &Context, id: &str, dry_run: bool, yes: bool) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    if !dry_run && !yes {
        let plan = admin.abort_transaction(id, true).await?;
        let count = plan.partitions.iter().map(|topic| topic.partitions.len() as u64).sum();
        let question = format!(
            "abort the transaction of {id} and discard its writes to {}",
            counted(count, "partition")
        );

        // The producer may begin another transaction while the question waits.
        let started = async { Ok(admin.abort_transaction(id, true).await?.started_ms) };
        confirm_unchanged(&question, plan.started_ms, started).await?;
    }
    let transaction = Described::new(admin.abort_transaction(id, dry_run).await?);
    if context.json {
        return context.print_json(&Aborted { dry_run, transaction });
    }
    context.print_table(&transaction.table())?;
    context.note(if dry_run {
        "dry run: this transaction would be aborted"
    } else {
        "aborted this transaction"
    });
    Ok(())
}
