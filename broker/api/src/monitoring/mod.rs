//! Metrics and readiness. They are available from the first moment of a start to the end of a shutdown.

pub mod families;
mod in_sync;
mod login;
pub(crate) mod monitor;
mod page;
mod writer;

pub use self::login::{Credentials, Metrics};
pub use self::monitor::{Monitor, Probe};
pub use self::page::Detail;
