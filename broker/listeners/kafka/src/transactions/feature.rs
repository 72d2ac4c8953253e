//! The features of `ApiVersions`. Clients follow KIP-890 only if `transaction.version` is finalized at 2.

use caudal_kafka::messages::api_versions::{FinalizedFeature, Response, SupportedFeature};

/// The levels of KIP-890 and KIP-932.
const FEATURES: [(&str, i16); 2] = [("transaction.version", 2), ("share.version", 1)];

/// Clients of older versions reject a feature whose lowest level is 0.
const LEVEL_ZERO_FROM: i16 = 4;

/// Adds the features to a response.
pub(crate) fn add(mut response: Response, version: i16) -> Response {
    let min_version = i16::from(version < LEVEL_ZERO_FROM);
    for (name, level) in FEATURES {
        response.supported_features.push(SupportedFeature {
            name: name.into(),
            min_version,
            max_version: level,
        });
        let feature =
            FinalizedFeature { name: name.into(), max_version_level: level, min_version_level: level };
        response.finalized_features.push(feature);
    }
    response.finalized_features_epoch = 1;
    response
}
