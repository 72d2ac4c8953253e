//! What Pub/Sub and Kinesis clients need from the catalog of a secured cluster: the keys of users, and topic annotations.

mod annotations;
mod tokens;

use caudal_harness::wait;
use caudal_proto::v1;
use caudal_proto::v1::topic_service_client::TopicServiceClient;
use caudal_tests::access::wait_until_users_agree;
use caudal_tests::user_keys::{Account, bearing, topics, with_reader};
use tonic::Code;
