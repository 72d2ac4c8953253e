//! Transactions through gRPC, the SDK and the command line.

mod commands;
mod grpc;
mod processor;
mod producer;
