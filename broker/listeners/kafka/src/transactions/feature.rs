//! The features of `ApiVersions`. Clients follow KIP-890 only if `transaction.version` is finalized at 2.

use caudal_kafka::messages::api_versions::{FinalizedFeature, Response, SupportedFeature};

/// The levels of KIP-890 and KIP-932. Transactions and share groups need the same format level.
const FEATURES: [(&str, i16); 2] = [("transaction.version", 2), ("share.version", 1)];

/// Clients of older versions reject a feature whose lowest level is 0.
const LEVEL_ZERO_FROM: i16 = 4;

/// Adds the features to a response. Until they are finalized, the epoch stays at −1, which means unknown; so it never falls.
pub(crate) fn add(mut response: Response, version: i16, is_finalized: bool) -> Response {
    let min_version = i16::from(version < LEVEL_ZERO_FROM);
    for (name, level) in FEATURES {
        response.supported_features.push(SupportedFeature {
            name: name.into(),
            min_version,
            max_version: level,
        });
        if is_finalized {
            let feature =
                FinalizedFeature { name: name.into(), max_version_level: level, min_version_level: level };
            response.finalized_features.push(feature);
            response.finalized_features_epoch = 1;
        }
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
        assert_eq!(response.supported_features.len(), FEATURES.len());
    }
}
