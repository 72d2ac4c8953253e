//! Kinesis requests over HTTP.

mod request;
mod signature;

pub(crate) use self::request::Server;
