//! Which requests go through a proxy.

use caudal_http::Proxies;

use crate::Settings;
use crate::url::Provider;

pub(crate) fn matcher(settings: &Settings, provider: Provider) -> Proxies {
    if let Some(url) = settings.library_option(provider, "PROXY_URL") {
        let excluded = settings.library_option(provider, "PROXY_EXCLUDES").unwrap_or_default();
        return Proxies::builder().all(url).no(excluded).build();
    }
    let variable = |name: &str| settings.get(name).or(settings.get(&name.to_lowercase())).unwrap_or_default();
    let mut builder = Proxies::builder().https(variable("HTTPS_PROXY")).no(variable("NO_PROXY"));
    if settings.has_library_defaults {
        builder = builder.http(variable("HTTP_PROXY")).all(variable("ALL_PROXY"));
    }
    builder.build()
}
