//! Kinesis requests over HTTP.

mod other_service;
mod request;
mod signature;

pub(crate) use self::request::Server;
