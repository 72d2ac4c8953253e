//! Applies the flags that name columns: their types, their new names, the omitted ones, the key and the id.

use std::collections::BTreeSet;

use super::column::Column;
use super::single_spaced;
use crate::options::Declared;
use crate::{Error, Options};

/// The columns before the first pass, and the positions of the key and the id among them.
pub(super) struct Selection {
    pub(super) columns: Vec<Column>,
    pub(super) key: Option<usize>,
    pub(super) id: Option<usize>,
}

pub(super) fn select(names: &[String], options: &Options) -> Result<Selection, Error> {
    // A flag may use the name in the file or the new one. The former has precedence, so that names can be swapped.
    let mut fields = names.to_vec();
    for rename in &options.renames {
        let index = position(names, &fields, &rename.from)?;
        fields[index].clone_from(&rename.to);
    }
    let find = |name: &str| position(names, &fields, name);
    let key = options.key_column.as_deref().map(find).transpose()?;
    let id = options.id_field.as_deref().map(find).transpose()?;

    let mut skipped = BTreeSet::new();
    for name in &options.skip_columns {
        skipped.insert(find(name)?);
    }

    let default = options.columns.iter().rfind(|column| column.name == "*").map(|column| &column.declared);
    let mut declared = vec![None; names.len()];
    for column in options.columns.iter().filter(|column| column.name != "*") {
        declared[find(&column.name)?] = Some(&column.declared);
    }

    let mut columns = Vec::new();
    let mut taken = BTreeSet::new();
    for (index, (name, field)) in names.iter().zip(&fields).enumerate() {
        let field = Some(field).filter(|_| !skipped.contains(&index));
        if let Some(field) = field
            && !taken.insert(field)
        {
            return Err(Error::DuplicateName(field.clone()));
        }

        let mut column = Column::new(name.clone(), field.cloned(), declared[index].or(default).cloned());
        // By declaring this very column as a number, the user confirms that it has counts.
        if declared[index] != Some(&Declared::Number) {
            let of_value = options.time_fields.iter().find(|(name, _)| Some(name) == field);
            let of_key = options.key_time.filter(|_| key == Some(index));
            for time in of_value.map(|(_, time)| *time).into_iter().chain(of_key) {
                column.fill_time_field(time);
            }
        }
        columns.push(column);
    }
    Ok(Selection { columns, key, id })
}

/// Finds a column that the user named. Case matters only if it distinguishes columns.
fn position(names: &[String], fields: &[String], name: &str) -> Result<usize, Error> {
    let name = single_spaced(name);
    let find = |matches: &dyn Fn(&str) -> bool| {
        let among = |names: &[String]| names.iter().position(|other| matches(other));
        among(names).or_else(|| among(fields))
    };

    let found =
        find(&|other| other == name).or_else(|| find(&|other| other.to_lowercase() == name.to_lowercase()));
    found.ok_or_else(|| Error::UnknownColumn { name, columns: names.to_vec() })
}
