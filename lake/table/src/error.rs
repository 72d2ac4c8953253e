//! The errors of this crate.

use std::io;

use crate::rest::CatalogError;
use crate::table::Seal;

/// Why a destination or a table cannot be used.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the cases")]
pub enum Error {
    #[error(
        "cannot use {to:?} as a destination: {reason}; specify a directory, or a URL such as s3://BUCKET/PREFIX, \
         gs://BUCKET/PREFIX or az://CONTAINER/PREFIX"
    )]
    Destination { to: String, reason: String },
    #[error("cannot open {url}: {source}")]
    Bucket { url: String, source: caudal_store::OpenError },
    #[error("cannot {action} {url}: {source}")]
    Store { action: &'static str, url: String, source: io::Error, is_retriable: bool },
    #[error(
        "the store at {url} ignores conditional writes (If-None-Match), so concurrent commits would lose records; use a \
         store that supports them"
    )]
    UnconditionalStore { url: String },
    #[error("invalid settings for the REST catalog: {reason}")]
    CatalogOptions { reason: String },
    #[error("cannot {action} {catalog}: {source}")]
    Catalog { action: String, catalog: String, source: Box<CatalogError> },
    #[error(
        "the catalog has sent no credentials for {url}; enable credential vending in the catalog, or omit \
         --vended-credentials and set the store's credentials in the environment"
    )]
    NotVended { url: String },
    #[error(
        "the table at {url} is not in the catalog; move it there with `caudal-lake register`, or choose another --to to \
         load the topic again"
    )]
    Unregistered { url: String },
    #[error(
        "{table} in {catalog} was registered by another program, and does not follow the table in its destination; drop it \
         from the catalog without purging its files, and run `caudal-lake register`"
    )]
    RegisteredByHand { table: String, catalog: String },
    #[error(
        "{catalog} already has another table named {table}; drop or rename it, or choose another --namespace"
    )]
    NameTaken { table: String, catalog: String },
    #[error("there is no table at {url}; pass its destination with --to")]
    NoTable { url: String },
    #[error("{source}; the table cannot be loaded until `caudal-lake register` is run again")]
    MoveInterrupted { source: Box<Error> },
    #[error(
        "the table at {url} has moved to {}; {}use `caudal-lake run` and `status` with that --rest-catalog",
        .seal.moved_to,
        if .seal.pending.is_some() { "let `caudal-lake register` finish or run it again, and then " } else { "" }
    )]
    Sealed { url: String, seal: Seal },
    #[error("{name:?} is not a valid table name: use 1 to 255 letters, digits, '.', '_' and '-'")]
    TableName { name: String },
    #[error(
        "cannot partition by {column:?}: {reason}; name another column, or declare its type, as in --column \
         {word}=timestamptz, {word}=date or {word}=epoch_ms",
        word = shell_word(.column)
    )]
    PartitionColumn { column: String, reason: String },
    #[error(transparent)]
    Declaration(#[from] caudal_lake_decode::DeclarationError),
    #[error(
        "the table at {found} was created at {expected}, and Iceberg's paths are absolute; move it back, or delete it to \
         load the topic again"
    )]
    Moved { expected: String, found: String },
    #[error(
        "the table at {url} was deleted, renamed or replaced while it was in use; start again to load the topic from the beginning"
    )]
    Deleted { url: String },
    #[error(
        "the table at {url} holds {holds}, not {wanted}; {}choose another destination, or another name with `name` in \
         the configuration file",
        mode_advice(.holds, .wanted).unwrap_or_default()
    )]
    Occupied { url: String, holds: String, wanted: String },
    #[error(
        "the table at {url} was rolled back to a snapshot {reason}; make a later snapshot of caudal-lake current, or \
         delete the table to load the topic again"
    )]
    RolledBack { url: String, reason: &'static str },
    #[error("{url} {feature}, which caudal-lake does not support")]
    Unsupported { url: String, feature: &'static str },
    #[error("cannot apply the setting {key} of the table at {url}: {reason}; correct or remove it")]
    Setting { url: String, key: &'static str, reason: String },
    #[error("cannot parse {url}: {reason}; restore the file, or delete the table to load the topic again")]
    Damaged { url: String, reason: String },
    #[error(
        "the last commit to {url} is dated {seconds} s in the future; synchronize the clocks of its writers"
    )]
    Clock { url: String, seconds: i64 },
    #[error("an integer in column {column:?} cannot be represented exactly as a floating-point number")]
    Inexact { column: String, id: i32 },
    #[error("cannot build the table's metadata: {0}")]
    Iceberg(#[from] iceberg::Error),
    #[error("cannot encode the table's metadata: {0}")]
    Json(#[from] serde_json::Error),
    #[error("cannot encode a manifest: {0}")]
    Avro(#[from] apache_avro::Error),
    #[error("cannot convert rows: {0}")]
    Arrow(#[from] arrow_schema::ArrowError),
    #[error("cannot encode a Parquet file: {0}")]
    Parquet(#[from] parquet::errors::ParquetError),
}

fn shell_word(text: &str) -> String {
    let is_plain = text.chars().all(|c| c.is_alphanumeric() || "_-.".contains(c));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

/// The advice for a table whose content differs from the wanted one only in its mode.
fn mode_advice(holds: &str, wanted: &str) -> Option<String> {
    let (topic, mode) = holds.strip_suffix(" mode")?.rsplit_once(" in ")?;
    (wanted.rsplit_once(" in ")?.0 == topic).then(|| format!("pass --mode {mode}, or "))
}

impl Error {
    /// Whether the same operation may succeed later.
    pub fn is_retriable(&self) -> bool {
        match self {
            Error::Store { is_retriable, .. } => *is_retriable,
            Error::Catalog { source, .. } => source.is_retriable(),
            Error::Clock { .. } => true,
            _ => false,
        }
    }

    /// A file is missing. Usually another writer has replaced and deleted it.
    pub(crate) fn is_not_found(&self) -> bool {
        matches!(self, Error::Store { source, .. } if source.kind() == io::ErrorKind::NotFound)
    }

    pub(crate) fn damaged(url: &str, reason: impl ToString) -> Error {
        Error::Damaged { url: url.to_owned(), reason: reason.to_string() }
    }
}
