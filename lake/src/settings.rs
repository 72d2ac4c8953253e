//! Combines the command line, the configuration file and the defaults.

mod file;
mod rest_catalog;
#[cfg(test)]
mod tests;

use std::collections::{HashMap, HashSet};

use caudal_lake_decode::{DecodeOptions, Registry};
use caudal_lake_table::{Lake, Retention, errors_table};

use crate::args::{RunArgs, Selection};
use crate::failure::Failure;
use crate::run::TableOptions;
use file::Section;
pub(crate) use rest_catalog::RestCatalog;

const DEFAULT_DESTINATION: &str = "caudal-lake";

/// The selected tables.
pub(crate) struct Settings {
    pub(crate) lake: Lake,
    /// The top level of the configuration file.
    pub(crate) file: Section,
    tables: Vec<Section>,
}

/// Everything that is needed to write one table.
pub(crate) struct TableSettings {
    pub(crate) options: TableOptions,
    pub(crate) decode: DecodeOptions,
}

impl Settings {
    /// A topic on the command line selects its sections of the file. If it has none, it gets the defaults.
    pub(crate) fn new(selection: &Selection) -> Result<Settings, Failure> {
        let mut file = selection.config.as_deref().map(Section::read).transpose()?.unwrap_or_default();
        let mut tables = std::mem::take(&mut file.table);
        if !selection.topics.is_empty() {
            tables.retain(|table| selection.topics.iter().any(|topic| table.topic.as_ref() == Some(topic)));
        }
        for topic in &selection.topics {
            if tables.iter().all(|table| table.topic.as_ref() != Some(topic)) {
                tables.push(Section { topic: Some(topic.clone()), ..Section::default() });
            }
        }
        let to = selection.to.as_deref().or(file.to.as_deref());
        let mut lake = Lake::open(to.unwrap_or(DEFAULT_DESTINATION)).map_err(Failure::usage)?;
        let catalog = selection.rest_catalog.clone().or(file.rest_catalog.clone().unwrap_or_default());
        if let Some(options) = catalog.options(to.is_none(), |name| std::env::var(name).ok())? {
            lake = lake.with_catalog(options).map_err(Failure::usage)?;
        }
        Ok(Settings { lake, file, tables })
    }

    pub(crate) fn table_names(&self) -> Vec<String> {
        self.tables.iter().filter_map(|table| table.name.clone().or_else(|| table.topic.clone())).collect()
    }

    /// The settings for `run`. `registry` is the URL in the environment.
    pub(crate) fn tables(
        &self,
        args: &RunArgs,
        registry: Option<String>,
    ) -> Result<Vec<TableSettings>, Failure> {
        let names = self.table_names();
        check_names(&names)?;
        rest_catalog::check_served(args.catalog.as_deref().or(self.file.catalog.as_deref()), &self.lake)?;
        let mut declared = HashSet::new();
        if let Some(column) = args.columns.iter().find(|column| !declared.insert(column.name())) {
            return Err(Failure::usage(format!("column {:?} is declared twice", column.name())));
        }
        let flags = Section {
            mode: args.mode,
            columns: args.columns.clone(),
            lowercase_names: args.lowercase_names.then_some(true),
            registry: args.registry.clone(),
            commit_interval: args.commit_interval,
            partition_by: args.partition_by.clone(),
            maintenance: args.no_maintenance.then_some(false),
            max_errors: args.max_errors,
            ..Section::default()
        };
        let mut registries = HashMap::new();
        let settings = self.tables.iter().zip(names).map(|(own, table)| {
            let section = flags.clone().or(own).or(&self.file);
            let registry = section.registry.clone().or_else(|| registry.clone());
            let mode = section.mode.map(Into::into).unwrap_or_default();
            let options = TableOptions {
                retention: retention(&section),
                maintenance: section.maintenance.unwrap_or(true),
                partition_by: section.partition_by,
                lowercase_names: section.lowercase_names.unwrap_or(false),
                topic: section.topic.unwrap_or_default(),
                table,
                mode,
                commit_interval: section.commit_interval,
                session_timeout: section.session_timeout,
                accept_gap: args.accept_gap,
                max_errors: section.max_errors,
                accept_errors: args.accept_errors,
                retry_errors: args.retry_errors,
                exit_at_end: args.exit_at_end,
                wait: args.wait,
                tables: self.tables.len(),
            };
            let decode = DecodeOptions {
                mode,
                columns: section.columns,
                registry: registry.map(|url| shared_registry(&mut registries, url)).transpose()?,
            };
            Ok(TableSettings { options, decode })
        });
        settings.collect()
    }
}

fn check_names(names: &[String]) -> Result<(), Failure> {
    if names.is_empty() {
        return Err(Failure::usage("no topic to load: name one, or pass --config with a [[table]] section"));
    }
    let mut used = HashSet::new();
    match names
        .iter()
        .flat_map(|name| [name.clone(), errors_table(name)])
        .find(|name| !used.insert(name.clone()))
    {
        None => Ok(()),
        Some(name) => Err(Failure::usage(format!(
            "two tables would be named {name:?}; give one of them another `name` in the configuration file"
        ))),
    }
}

fn retention(section: &Section) -> Retention {
    let default = Retention::default();
    Retention {
        snapshot_age_min: section.snapshot_age_min.unwrap_or(default.snapshot_age_min),
        snapshot_age_max: section.snapshot_age_max.unwrap_or(default.snapshot_age_max),
        snapshots_max: section.snapshots_max.unwrap_or(default.snapshots_max),
        orphan_age: section.orphan_age.unwrap_or(default.orphan_age),
    }
}

fn shared_registry(known: &mut HashMap<String, Registry>, url: String) -> Result<Registry, Failure> {
    if let Some(registry) = known.get(&url) {
        return Ok(registry.clone());
    }
    let registry = Registry::new(&url).map_err(Failure::usage)?;
    Ok(known.entry(url).or_insert(registry).clone())
}
