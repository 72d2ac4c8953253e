//! The rates that `kafka-reassign-partitions --throttle` sets: the only broker settings that requests can change.

use bytestring::ByteString;
use caudal_broker_api::cluster::NodeId;
use caudal_broker_api::errors::{Refusal, invalid, shown};
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::describe_configs::{Config, Synonym};
use caudal_proto::v1;

use crate::{Kafka, codes};

const LEADER_RATE: &str = "leader.replication.throttled.rate";
const FOLLOWER_RATE: &str = "follower.replication.throttled.rate";
pub(super) const RATES: [&str; 2] = [LEADER_RATE, FOLLOWER_RATE];

/// Kafka's numbers of two sources and a type.
const DYNAMIC_BROKER_CONFIG: i8 = 2;
const DYNAMIC_DEFAULT_BROKER_CONFIG: i8 = 3;
const LONG: i8 = 5;

/// The rates that are set for a broker; an empty name stands for the default of all.
pub(super) fn describe(kafka: &Kafka, broker: &str, with_synonyms: bool) -> Vec<Config> {
    let own = broker.parse().ok().map(|node| kafka.context.move_throttle(Some(NodeId(node))));
    let (own, default) = (own.unwrap_or_default(), kafka.context.move_throttle(None));
    let config = |(name, rates): (&'static str, [Option<u64>; 2])| {
        let sources = rates.into_iter().zip([DYNAMIC_BROKER_CONFIG, DYNAMIC_DEFAULT_BROKER_CONFIG]);
        let synonyms: Vec<Synonym> = sources
            .filter_map(|(rate, source)| {
                Some(Synonym { name: name.into(), value: Some(rate?.to_string().into()), source })
            })
            .collect();
        let (value, config_source) = synonyms.first().map(|it| (it.value.clone(), it.source))?;
        let synonyms = if with_synonyms { synonyms } else { Vec::new() };
        Some(Config {
            name: name.into(),
            value,
            config_source,
            synonyms,
            config_type: LONG,
            ..Config::default()
        })
    };
    let rates = [[own.leader, default.leader], [own.follower, default.follower]];
    RATES.into_iter().zip(rates).filter_map(config).collect()
}

/// The request for these changes; one without a value removes its setting. Any setting can be removed, since no other is ever set.
pub(super) fn parse(
    broker: &str,
    changes: &[(&str, Option<&str>)],
) -> Result<Option<v1::ThrottleMovesRequest>, Refusal> {
    let mut request = v1::ThrottleMovesRequest::default();
    for &(name, value) in changes {
        let rate = match (name, value) {
            (LEADER_RATE, _) => &mut request.leader_bytes_per_second,
            (FOLLOWER_RATE, _) => &mut request.follower_bytes_per_second,
            (_, None) => continue,
            (_, Some(_)) => {
                let why = format!(
                    "{:?} cannot be altered: broker settings other than {LEADER_RATE} and {FOLLOWER_RATE} come \
                     from the configuration file and the command line",
                    shown(name)
                );
                return Err(invalid("configs", why));
            }
        };
        let number = value.map_or(Some(-1), |text| text.trim().parse::<i64>().ok().filter(|rate| *rate >= 0));
        *rate = Some(
            number
                .ok_or_else(|| invalid("configs", format!("{name} must be a number of bytes per second")))?,
        );
    }
    if request == v1::ThrottleMovesRequest::default() {
        return Ok(None);
    }
    if !broker.is_empty() {
        let not_an_id = |_| invalid("resource_name", format!("{:?} is not a node id", shown(broker)));
        request.node_id = Some(broker.parse::<i32>().map_err(not_an_id)?);
    }
    Ok(Some(request))
}

pub(super) async fn alter(
    kafka: &Kafka,
    request: v1::ThrottleMovesRequest,
) -> (ErrorCode, Option<ByteString>) {
    match kafka.context.throttle_moves(request).await.map_err(|failed| failed.error()) {
        Ok(()) => (ErrorCode::NONE, None),
        Err(error) => (codes::of_control(error.reason()), Some(error.message.into())),
    }
}
