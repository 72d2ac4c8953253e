//! Finds the field that a declaration names. Its case may differ, and a dot may be part of a name.

use std::sync::Arc;

use crate::column::Column;
use crate::limits::NAME_BYTES_MAX;
use crate::names::Name;
use crate::spellings::Spellings;

/// A name that is at least this similar to a declared one is probably what the user meant.
const SIMILAR: f64 = 0.7;

type Path = Vec<Arc<Name>>;

impl Spellings {
    fn field(&self, text: &str) -> Option<&Spellings> {
        let name = Name::plain(text);
        let position = self.index.find(&name).or_else(|| self.index.find_other_case(&name));
        position.map(|at| &self.fields[at]).or_else(|| self.items.as_ref()?.field(text))
    }

    /// The known field for a declared path, with its own path. A nested field takes precedence over a name with a dot.
    pub(crate) fn find(&self, path: &[Arc<Name>]) -> Option<(Path, &Spellings)> {
        if path.is_empty() {
            return Some((Vec::new(), self));
        }
        (1..=path.len()).find_map(|parts| {
            let field =
                self.field(&Vec::from_iter(path[..parts].iter().map(|name| &*name.text)).join("."))?;
            let (mut found, last) = field.find(&path[parts..])?;
            found.insert(0, Name::plain(&field.text));
            Some((found, last))
        })
    }

    /// The path with the known spelling of as many names as possible.
    fn path(&self, path: &[Arc<Name>]) -> Path {
        let known = (1..=path.len()).rev().find_map(|parts| {
            Some(self.find(&path[..parts])?.0.into_iter().chain(path[parts..].iter().cloned()).collect())
        });
        known.unwrap_or_else(|| path.to_vec())
    }

    /// The declarations with the paths of their fields. Two that would name the same field stay as they are written.
    pub(crate) fn resolve(&self, declared: &[Column]) -> Vec<Column> {
        let paths: Vec<Path> = declared.iter().map(|column| self.path(&column.path)).collect();
        let mut resolved = declared.to_vec();
        for (column, path) in resolved.iter_mut().zip(&paths) {
            if paths.iter().filter(|other| *other == path).count() == 1 {
                column.path.clone_from(path);
            }
        }
        resolved
    }

    /// Adds the full names of the fields within this one, in the syntax of a declaration.
    fn names(&self, prefix: &str, names: &mut Vec<String>) {
        for field in &self.fields {
            let name = escaped(prefix, &field.text);
            field.names(&name, names);
            names.push(name);
        }
        self.items.iter().for_each(|items| items.names(prefix, names));
    }

    /// Warnings for the declarations whose field is unknown. If there are records, also for those whose field they lack
    /// although a similar one is known: an earlier run may have created the column from the same mistake.
    pub(crate) fn unmatched(&self, declared: &[Column], has_records: bool) -> Vec<String> {
        let (declared, mut names) = (self.resolve(declared), Vec::new());
        let full =
            |column: &Column| column.path.iter().fold(String::new(), |all, name| escaped(&all, &name.text));
        let own: Vec<String> = declared.iter().map(full).collect();
        self.names("", &mut names);
        names.retain(|name| !own.contains(name));
        let warning = |column: &Column| {
            let field = self.find(&column.path).map(|(_, field)| field);
            if field.is_some_and(|field| field.is_seen || !has_records) {
                return None;
            }
            let wanted = column.name().to_lowercase();
            let similarity =
                |name: &str| strsim::normalized_damerau_levenshtein(&wanted, &name.to_lowercase());
            let (best, nearest) =
                names.iter().map(|name| (similarity(name), name)).max_by(|a, b| a.0.total_cmp(&b.0))?;
            let hint = (best >= SIMILAR).then(|| format!("; the nearest name is '{nearest}'"));
            (field.is_none() || hint.is_some()).then(|| {
                let hint = hint.unwrap_or_default();
                format!("the declaration of '{}' matches no field so far{hint}", column.name())
            })
        };
        declared.iter().filter_map(warning).collect()
    }
}

fn escaped(prefix: &str, name: &str) -> String {
    let name = format!("{name:.NAME_BYTES_MAX$}").replace('.', r"\.");
    if prefix.is_empty() { name } else { format!("{prefix}.{name}") }
}
