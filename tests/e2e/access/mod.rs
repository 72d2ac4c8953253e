//! Users and rights, as clients of each listener meet them.

mod certificates;
mod client_settings;
mod credentials;
mod grpc;
mod kafka;
mod kafka_admin;
mod kafka_principals;
mod kafka_share;
mod kafka_transactions;
mod proxies;
mod queues;
mod sasl_plaintext;
mod site;
mod subject_spellings;
mod table;
mod throttle;
mod user_rules;

use base64::Engine;
use caudal_harness::{cluster_key, wait};
use caudal_net::authority::Role;
use caudal_proto::v1::{self, AccessRule, Operation, ResourceType, UserChange};
use caudal_tests::access::*;
use caudal_tests::api::named;
use caudal_tests::kafka::client::Client;
use caudal_tests::with;
use prost::Message;
use rustls::ClientConfig;
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tokio_stream::StreamExt;
use tonic::{Status, Streaming};
