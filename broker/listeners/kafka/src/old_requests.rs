//! Warns about requests whose version is too old. Their clients see only a closed connection or a code that they do not know.

use std::net::SocketAddr;

use bytes::Buf;
use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::shown;
use caudal_kafka::Api;

/// The position of the client id in every version of a request's header.
const CLIENT_ID_AT: usize = 8;

pub(super) struct OldRequest<'a> {
    pub(super) api: Api,
    pub(super) version: i16,
    pub(super) lowest_version: i16,
    pub(super) client_id: &'a str,
}

impl OldRequest<'_> {
    pub(super) fn warn(&self, context: &RequestContext, peer: SocketAddr, remedy: &str) {
        let Some(omitted) = context.admit_old_request_warning(self.api as i16) else { return };
        tracing::warn!(
            %peer,
            client_id = ?shown(self.client_id),
            request = ?self.api,
            version = self.version,
            lowest_version = self.lowest_version,
            omitted,
            "a Kafka client's request is too old: {remedy}"
        );
    }
}

/// The client id of a request that is not otherwise read; `None` if it is null or malformed.
pub(super) fn client_id(frame: &[u8]) -> Option<&str> {
    let mut rest = frame.get(CLIENT_ID_AT..)?;
    let length = usize::try_from(rest.try_get_i16().ok()?).ok()?;
    std::str::from_utf8(rest.get(..length)?).ok()
}
