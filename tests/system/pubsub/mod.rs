//! The Pub/Sub listener: clusters, deadlines, greedy clients and many subscriptions.

mod cluster;
mod cost;
mod deadlines;
mod greedy;

use caudal_harness::{Fixture, wait};
use pb::{PubsubMessage, StreamingPullRequest, Subscription};
use tonic::{Code, Status};

use caudal_tests::api::Stage;
use caudal_tests::pubsub::*;
