//! The command `register`: moves tables from their destination into a REST catalog.

use crate::args::Selection;
use crate::failure::{FAILED, Failure, PARTLY_DONE};
use crate::settings::Settings;

/// Stops at the first table that fails, since the cause probably applies to the others too.
pub(crate) async fn register(selection: &Selection) -> Result<(), Failure> {
    let settings = Settings::new(selection)?;
    let (lake, names) = (&settings.lake, settings.table_names());
    if lake.catalog().is_none() || names.is_empty() {
        return Err(Failure::usage("name the topics and pass --rest-catalog, or pass --config with both"));
    }
    lake.prepare().await?;
    for (moved, name) in names.iter().enumerate() {
        let code = if moved == 0 { FAILED } else { PARTLY_DONE };
        lake.register(name).await.map_err(|error| Failure::new(code, error).about(name))?;
        tracing::info!("{name} is in {}", lake.url());
    }
    Ok(())
}
