//! The topic settings of tiered storage. They are copied only on request, because the target may have no bucket.

use std::collections::BTreeMap;

const ENABLE: &str = "remote.storage.enable";

/// A copy uploads its own objects, so it does not inherit `remote.log.copy.disable`. It is never disabled either, which would
/// delete records.
const COPIED: [&str; 3] = [ENABLE, "local.retention.bytes", "local.retention.ms"];

pub(crate) fn is_setting(name: &str) -> bool {
    COPIED.contains(&name) || ["remote.log.copy.disable", "remote.log.delete.on.disable"].contains(&name)
}

/// Removes the settings that the copy of a topic does not get. Returns a warning if that leaves out tiered storage.
pub(crate) fn select(settings: &mut BTreeMap<String, String>, is_requested: bool) -> Option<String> {
    let is_tiered = settings.get(ENABLE).is_some_and(|value| value.eq_ignore_ascii_case("true"));
    settings
        .retain(|name, _| !is_setting(name) || is_tiered && is_requested && COPIED.contains(&name.as_str()));
    (is_tiered && !is_requested).then(|| {
        format!("{ENABLE}=true is omitted: pass --tiered-storage to copy it; an untiered topic keeps its whole history on the brokers")
    })
}
