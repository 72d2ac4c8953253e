//! The beginning and the end of every method.

use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::Failed;
use tonic::{Request, Response, Status};

use crate::status::{status, status_of};

pub(crate) type Reply<T> = Result<Response<T>, Status>;

/// The handle that the guard has bound to the caller of a request, and the request's message.
pub(crate) fn split<T>(request: Request<T>) -> (RequestContext, T) {
    let (_, mut extensions, message) = request.into_parts();
    (extensions.remove().expect("invariant: every request to a service passes the guard"), message)
}

pub(crate) fn reply<T>(result: Result<T, impl Into<Failed>>) -> Reply<T> {
    result.map(Response::new).map_err(|failed| match failed.into() {
        Failed::Here(refusal) => status(&refusal),
        Failed::There(status) => *status,
        Failed::Partition(error, partition) => status_of(&error, &partition),
    })
}
