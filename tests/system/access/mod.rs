//! Users and permissions on clusters, and logins that depend on long timers.

mod failover;
mod grpc;
mod oidc;
mod queues;
mod quota_waits;
mod registry;
mod relay;
mod statistics;

use base64::Engine;
use caudal_harness::{cluster_key, wait};
use caudal_proto::v1::{self, AccessRule, Operation, ResourceType, UserChange};
use caudal_tests::access::*;
use caudal_tests::api::named;
use caudal_tests::with;
use prost::Message;
use rustls::ClientConfig;
use tokio::net::TcpStream;
use tonic::transport::Channel;
