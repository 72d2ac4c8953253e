//! Push subscriptions. Brokers connect only to the test's own endpoints; the address rules have unit tests.

mod delivery;
mod restrictions;

use caudal_harness::{Broker, Fixture, wait};
use caudal_proto::v1;
use caudal_proto::v1::queue_service_client::QueueServiceClient;
use googleapis_tonic_google_pubsub_v1::google::pubsub::v1 as pb;
use pb::subscriber_client::SubscriberClient;
use tonic::Code;

use caudal_tests::push::*;
