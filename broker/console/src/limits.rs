//! The limits of the console, each with its reason.

/// The largest body of a form: a record of 1 MiB, which is the default limit of a topic, triples if every byte is escaped.
pub const FORM_BYTES_MAX: usize = 4 << 20;

/// Parameters of one request. The largest form, that of a topic's settings, has about a hundred.
pub(crate) const PARAMETERS_MAX: usize = 1000;
