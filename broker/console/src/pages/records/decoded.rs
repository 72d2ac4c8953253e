//! Shows a key or a value as the JSON to which it was decoded.

use maud::{Markup, html};

use crate::call::Call;
use crate::scan::decode::Decoded;
use crate::view::text::visible;

/// The JSON if there is any, or else the stored bytes.
pub(crate) fn shown<'a>(decoded: &'a Decoded, stored: Option<&'a [u8]>) -> Option<&'a [u8]> {
    if let Some(Ok(json)) = decoded { Some(json.text.as_bytes()) } else { stored }
}

/// Links to the schema, or says why it could not be used.
pub(super) fn origin(call: &Call, decoded: &Decoded) -> Markup {
    html! {
        @match decoded {
            Some(Ok(json)) => a href=(call.options.url("/schema").with("schema", json.id)) { (json.format) " schema " (json.id) },
            Some(Err(why)) => span.notable { "Not decoded: " (visible(why)) },
            None => {}
        }
    }
}
