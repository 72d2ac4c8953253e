//! Immutable files in a directory, or in a bucket of S3, Google Cloud Storage or Azure.
//!
//! A [`Location`] is used like a path. Its methods block and return I/O errors, none of which contains credentials. A file is
//! visible only once it is complete and durable. A bucket must show every completed write in its listings.
//! Asynchronous code gets a client with the same settings and transport from [`Settings::connect`].

mod bucket;
mod buffers;
mod checksum;
mod directory;
mod error_code;
mod failure;
mod file;
mod lease;
mod limits;
mod location;
mod options;
mod providers;
mod proxy;
mod shared;
mod tls;
mod transport;
mod upload;
mod url;

pub use directory::UNFINISHED;
pub use failure::{is_denied, is_outage, of_listing, of_object};
pub use file::{NewFile, OpenFile};
pub use location::{Entry, Location, PLACEHOLDER};
pub use options::{check_url, option_problem};
pub use providers::{Access, OpenError, Settings};
pub use url::url_scheme;

#[cfg(test)]
mod tests;
