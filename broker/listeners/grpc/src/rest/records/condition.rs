//! Reads the condition of a write from `If-Match` or `If-None-Match`.

use caudal_broker_api::errors::{Refusal, invalid};
use caudal_broker_api::relay::Condition;
use tonic::codegen::http::HeaderMap;
use tonic::codegen::http::header::{IF_MATCH, IF_NONE_MATCH};

/// Every unsupported form is an error, because ignoring it would make the write unconditional.
pub(super) fn parse(headers: &HeaderMap) -> Result<Option<Condition>, Refusal> {
    let values = |name| headers.get_all(name).iter().map(|value| value.as_bytes()).collect::<Vec<_>>();
    match (&values(IF_MATCH)[..], &values(IF_NONE_MATCH)[..]) {
        ([], []) => Ok(None),
        ([], [b"*"]) => Ok(Some(Condition::NoRecord)),
        ([], _) => Err(invalid("If-None-Match", "a write supports only *, for a key that has no record")),
        (tags, []) => {
            let why = "expected one version in double quotes, as in the key's ETag; \
                       lists, weak tags and * are not supported";
            let version = version(tags).ok_or_else(|| invalid("If-Match", why))?;
            Ok(Some(Condition::Version(version.to_owned())))
        }
        _ => Err(invalid("If-Match", "it cannot be combined with If-None-Match")),
    }
}

/// The content of a single strong entity tag.
fn version<'a>(tags: &[&'a [u8]]) -> Option<&'a str> {
    let [tag] = tags else { return None };
    let content = str::from_utf8(tag).ok()?.strip_prefix('"')?.strip_suffix('"')?;
    Some(content).filter(|content| !content.is_empty() && !content.contains('"'))
}
