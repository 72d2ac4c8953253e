//! The feature `transaction.version` of `ApiVersions`. Clients follow KIP-890 only if it is finalized at 2.

use caudal_kafka::messages::api_versions::{FinalizedFeature, Response, SupportedFeature};

const NAME: &str = "transaction.version";

/// The level of KIP-890.
const LEVEL: i16 = 2;

/// Clients of older versions reject a feature whose lowest level is 0.
const LEVEL_ZERO_FROM: i16 = 4;

/// Adds the feature to a response. Until it is finalized, the epoch stays at −1, which means unknown; so it never falls.
pub(crate) fn add(mut response: Response, version: i16, is_finalized: bool) -> Response {
    let min_version = i16::from(version < LEVEL_ZERO_FROM);
    response.supported_features.push(SupportedFeature { name: NAME.into(), min_version, max_version: LEVEL });
    if is_finalized {
        let feature =
            FinalizedFeature { name: NAME.into(), max_version_level: LEVEL, min_version_level: LEVEL };
        response.finalized_features.push(feature);
        response.finalized_features_epoch = 1;
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_feature_is_not_finalized_while_a_broker_lacks_transactions() {
        let response = add(Response::default(), 4, false);
        assert_eq!((response.finalized_features_epoch, response.finalized_features.len()), (-1, 0));
        assert_eq!(response.supported_features.len(), 1);
    }
}
