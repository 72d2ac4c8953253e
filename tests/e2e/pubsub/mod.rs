//! The Pub/Sub listener, through a published client that was generated from Google's own definitions.

mod access;
mod admin;
mod bad_input;
mod delivery;
mod other_protocols;
mod rest;
mod schema;
mod streaming;
mod tiered;
mod validation;

use caudal_harness::{Broker, Fixture, wait};
use pb::{PubsubMessage, ReceivedMessage, StreamingPullRequest, Subscription};
use tonic::transport::Channel;
use tonic::{Code, Status};

use caudal_tests::api::Stage;
use caudal_tests::pubsub::*;
