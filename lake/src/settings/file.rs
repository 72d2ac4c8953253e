//! The configuration file.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::Path;
use std::time::Duration;

use caudal_lake_decode::Column;
use caudal_lake_table::PartitionBy;
use caudal_text::{decode, locate};
use serde::de::Error;
use serde::{Deserialize, Deserializer};

use super::RestCatalog;
use crate::args::ModeName;
use crate::duration::parse_duration;
use crate::failure::Failure;

/// A device or a pipe may never end.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// The top level of the file, or one `[[table]]`. Most keys are allowed in both, and the top level gives the defaults.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Section {
    pub(crate) to: Option<String>,
    pub(crate) catalog: Option<String>,
    pub(crate) metrics: Option<String>,
    pub(super) rest_catalog: Option<RestCatalog>,
    pub(super) table: Vec<Section>,

    pub(super) topic: Option<String>,
    pub(super) name: Option<String>,

    pub(super) mode: Option<ModeName>,
    #[serde(deserialize_with = "columns")]
    pub(super) columns: Vec<Column>,
    pub(super) lowercase_names: Option<bool>,
    pub(super) registry: Option<String>,
    pub(super) max_errors: Option<u64>,
    #[serde(deserialize_with = "duration")]
    pub(super) commit_interval: Option<Duration>,
    #[serde(deserialize_with = "duration")]
    pub(super) session_timeout: Option<Duration>,
    #[serde(deserialize_with = "duration")]
    pub(super) snapshot_age_min: Option<Duration>,
    #[serde(deserialize_with = "duration")]
    pub(super) snapshot_age_max: Option<Duration>,
    pub(super) maintenance: Option<bool>,
    pub(super) partition_by: Option<PartitionBy>,
    pub(super) snapshots_max: Option<usize>,
    #[serde(deserialize_with = "duration")]
    pub(super) orphan_age: Option<Duration>,
}

fn duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    parse_duration(&String::deserialize(deserializer)?).map(Some).map_err(D::Error::custom)
}

fn columns<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Column>, D::Error> {
    let parse = |(name, declared)| {
        format!("{name}={declared}")
            .parse()
            .map_err(|error| D::Error::custom(format!("column {name:?}: {error}")))
    };
    BTreeMap::<String, String>::deserialize(deserializer)?.into_iter().map(parse).collect()
}

impl Section {
    /// Reads a file. A relative path in it is relative to the file's directory.
    pub(super) fn read(path: &Path) -> Result<Section, Failure> {
        let mut bytes = Vec::new();
        std::fs::File::open(path)
            .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
            .map_err(|error| Failure::usage(format!("cannot read {}: {error}", path.display())))?;
        let mut file =
            Section::parse(&bytes).map_err(|error| Failure::usage(error).about(&path.to_string_lossy()))?;
        if let Some(to) = file.to.as_mut().filter(|to| !to.contains("://")) {
            *to = path.parent().unwrap_or(path).join(&to).to_string_lossy().into_owned();
        }
        if let Some(catalog) = &mut file.rest_catalog {
            catalog.resolve_paths(path.parent().unwrap_or(path));
        }
        Ok(file)
    }

    fn parse(bytes: &[u8]) -> Result<Section, String> {
        if bytes.len() as u64 > FILE_BYTES_MAX {
            return Err(format!("the file is larger than {FILE_BYTES_MAX} bytes"));
        }
        let text = decode(bytes)
            .map_err(|line| format!("line {line} is not valid UTF-8: save the file as UTF-8"))?;
        let file: Section = toml::from_str(&text).map_err(|error| {
            let (line, message) = locate(&text, error.span().map_or(0, |span| span.start), error.message());
            format!("line {line}: {message}")
        })?;
        if file.topic.is_some() || file.name.is_some() {
            return Err("`topic` and `name` belong in a [[table]] section".to_owned());
        }
        for table in &file.table {
            if table.to.is_some()
                || table.catalog.is_some()
                || table.rest_catalog.is_some()
                || table.metrics.is_some()
                || !table.table.is_empty()
            {
                return Err(
                    "`to`, `catalog`, `rest_catalog` and `metrics` belong before the first [[table]] section"
                        .to_owned(),
                );
            }
            if table.topic.is_none() {
                return Err("every [[table]] section needs a `topic`".to_owned());
            }
        }
        Ok(file)
    }

    /// Fills in the settings of a table that this section does not have.
    pub(super) fn or(mut self, defaults: &Section) -> Section {
        let is_new = |column: &&Column| self.columns.iter().all(|own| own.name() != column.name());
        let inherited: Vec<_> = defaults.columns.iter().filter(is_new).cloned().collect();
        self.columns.extend(inherited);
        Section {
            topic: self.topic.or_else(|| defaults.topic.clone()),
            name: self.name.or_else(|| defaults.name.clone()),
            mode: self.mode.or(defaults.mode),
            lowercase_names: self.lowercase_names.or(defaults.lowercase_names),
            registry: self.registry.or_else(|| defaults.registry.clone()),
            max_errors: self.max_errors.or(defaults.max_errors),
            commit_interval: self.commit_interval.or(defaults.commit_interval),
            session_timeout: self.session_timeout.or(defaults.session_timeout),
            snapshot_age_min: self.snapshot_age_min.or(defaults.snapshot_age_min),
            snapshot_age_max: self.snapshot_age_max.or(defaults.snapshot_age_max),
            maintenance: self.maintenance.or(defaults.maintenance),
            partition_by: self.partition_by.or_else(|| defaults.partition_by.clone()),
            snapshots_max: self.snapshots_max.or(defaults.snapshots_max),
            orphan_age: self.orphan_age.or(defaults.orphan_age),
            ..self
        }
    }
}
