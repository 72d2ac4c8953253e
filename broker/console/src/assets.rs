//! The stylesheet, the scripts and the icon, which are compiled into the binary.

use std::sync::LazyLock;

use bytes::Bytes;
use caudal_proto::checksum;
use http::header::{CACHE_CONTROL, HeaderValue};
use http::{Response, StatusCode};

use crate::Options;
use crate::url::Url;

/// The name, the content type and the content of each asset.
const ASSETS: [(&str, &str, &str); 4] = [
    ("console.css", "text/css; charset=utf-8", include_str!("../assets/console.css")),
    ("console.js", "text/javascript; charset=utf-8", include_str!("../assets/console.js")),
    ("tail.js", "text/javascript; charset=utf-8", include_str!("../assets/tail.js")),
    ("icon.svg", "image/svg+xml", include_str!("../assets/icon.svg")),
];

/// A checksum of all assets. It is part of their URLs, so that browsers load them again after an upgrade.
static VERSION: LazyLock<u32> = LazyLock::new(|| {
    ASSETS.iter().fold(0, |sum, (_, _, content)| checksum::crc32c_append(sum, content.as_bytes()))
});

pub(crate) fn url(options: &Options, name: &str) -> Url {
    options.url(&format!("/assets/{name}")).with("v", *VERSION)
}

/// The asset at a path below the prefix.
pub(crate) fn response(path: &str) -> Option<Response<Bytes>> {
    let wanted = path.strip_prefix("/assets/")?;
    let (_, content_type, content) = ASSETS.iter().find(|(name, _, _)| *name == wanted)?;
    let mut response = crate::reply::response(StatusCode::OK, content_type, *content);
    // Not longer: during a rolling upgrade, a proxy may pass the request to a broker of the other release.
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("max-age=3600"));
    Some(response)
}

#[test]
fn the_assets_are_smaller_than_50_kb() {
    let bytes: usize = ASSETS.iter().map(|(_, _, content)| content.len()).sum();
    assert!(bytes < 50_000, "{bytes} bytes");
}
