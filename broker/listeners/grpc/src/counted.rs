//! Maps gRPC requests to the counters of their method and outcome.

use std::sync::LazyLock;

use caudal_broker_api::listener::{Method, OK, OTHER, outcome_number};
use caudal_proto::v1::Reason;
use prost::Message;
use prost_types::FileDescriptorSet;
use tonic::Status;
use tonic_types::StatusExt;

/// The methods of the `.proto` files, by service and name; the last is for all others.
pub static METHODS: LazyLock<Vec<Method>> = LazyLock::new(|| {
    let files = FileDescriptorSet::decode(caudal_proto::BARE_DESCRIPTORS);
    let files = files.expect("invariant: the build made the descriptors").file;
    let mut methods = Vec::new();
    for service in files.iter().flat_map(|file| &file.service) {
        methods.extend(service.method.iter().map(|method| Method {
            service: service.name().to_owned(),
            name: method.name().to_owned(),
            is_stream: method.server_streaming(),
        }));
    }
    methods.sort_by(|a, b| (&a.service, &a.name).cmp(&(&b.service, &b.name)));
    methods.push(Method { service: String::new(), name: "unknown".to_owned(), is_stream: false });
    methods
});

/// The index of the method that a path calls.
pub(crate) fn method(path: &str) -> usize {
    let name = path.rsplit('/').next().unwrap_or_default();
    METHODS.iter().position(|method| method.name == name).unwrap_or(METHODS.len() - 1)
}

/// The outcome of a request, by its gRPC status; `None` is success.
pub(crate) fn outcome(status: Option<&Status>) -> usize {
    let Some(status) = status else { return OK };
    let named = status.get_details_error_info().and_then(|info| Reason::from_str_name(&info.reason));
    named.map_or(OTHER, outcome_number)
}

#[cfg(test)]
mod tests {
    use caudal_broker_api::errors::Refusal;
    use std::collections::BTreeSet;

    use super::super::status::status;
    use super::*;

    #[test]
    fn methods_are_told_apart_by_name() {
        let names: BTreeSet<&str> = METHODS.iter().map(|method| method.name.as_str()).collect();
        assert_eq!(names.len(), METHODS.len(), "no name twice: {names:?}");
        let (one, many) =
            (method("/caudal.v1.FetchService/Fetch"), method("/caudal.v1.FetchService/FetchStream"));
        assert_eq!((METHODS[one].name.as_str(), METHODS[one].is_stream), ("Fetch", false));
        assert_eq!((METHODS[many].name.as_str(), METHODS[many].is_stream), ("FetchStream", true));
        assert_eq!(METHODS[method("/caudal.v1.FetchService/Guess")].name, "unknown");
    }

    #[test]
    fn an_outcome_is_the_number_of_its_reason() {
        assert_eq!(outcome(None), OK);
        assert_eq!(outcome(Some(&status(&Refusal::LeaderNotReady))), Reason::LeaderNotReady as usize);
        assert_eq!(outcome(Some(&Status::unimplemented("no such method"))), OTHER);
    }
}
