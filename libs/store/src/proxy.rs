//! Which requests go through a proxy, and how unencrypted ones are forwarded.

use std::error::Error;
use std::time::Duration;

use caudal_net::dial::{self, Watched};
use http::header::{HOST, PROXY_AUTHORIZATION};
use http::{Request, Response};
use hyper::body::Incoming;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;

use crate::Settings;
use crate::upload::Upload;
use crate::url::Provider;

pub(crate) type Sent = Result<Response<Incoming>, Box<dyn Error + Send + Sync>>;

pub(crate) fn matcher(settings: &Settings, provider: Provider) -> Matcher {
    if let Some(url) = settings.library_option(provider, "PROXY_URL") {
        let excluded = settings.library_option(provider, "PROXY_EXCLUDES").unwrap_or_default();
        return Matcher::builder().all(url).no(excluded).build();
    }
    let variable = |name: &str| settings.get(name).or(settings.get(&name.to_lowercase())).unwrap_or_default();
    let mut builder = Matcher::builder().https(variable("HTTPS_PROXY")).no(variable("NO_PROXY"));
    if settings.has_library_defaults {
        builder = builder.http(variable("HTTP_PROXY")).all(variable("ALL_PROXY"));
    }
    builder.build()
}

/// Sends a request with its absolute URL to an `http://` proxy. Most proxies allow tunnels only for HTTPS.
pub(crate) async fn forward(proxy: &Intercept, mut request: Request<Upload>) -> Sent {
    let host = request.uri().authority().map_or("", |authority| authority.as_str()).parse()?;
    request.headers_mut().entry(HOST).or_insert(host);
    if let Some(credentials) = proxy.basic_auth() {
        request.headers_mut().insert(PROXY_AUTHORIZATION, credentials.clone());
    }
    let (proxy_host, port) = dial::host_and_port(proxy.uri());
    let addresses = dial::look_up(proxy_host, port).await?;
    let (tcp, chosen) = dial::connect(&addresses, Duration::MAX).await?;
    let stream = Watched::new(tcp, chosen);
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    Ok(sender.send_request(request).await?)
}
