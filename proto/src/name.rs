//! Names that clients choose. They are checked once, when the type is created.

use std::borrow::Borrow;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

/// The longest name of a topic or a group, in bytes.
pub const NAME_BYTES_MAX: usize = 249;

/// The names of the brokers' own topics: the present ones, a possible future one, and Kafka's names for the same purposes,
/// which its clients treat as internal.
pub const RESERVED: &[&str] = &[
    "__control",
    "__groups",
    "__transactions",
    "__cluster_metadata",
    "__consumer_offsets",
    "__transaction_state",
];

/// Why a text is not a valid name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// The text is empty.
    #[error("a name cannot be empty")]
    Empty,
    /// The text is longer than [`NAME_BYTES_MAX`].
    #[error("a name is limited to 249 bytes, and this one has {bytes}")]
    TooLong {
        /// The length in bytes.
        bytes: usize,
    },
    /// A character that a topic's name cannot contain.
    #[error(
        "a topic name can contain only ASCII letters, digits, '.', '_' and '-'; found {found:?} at byte {at}"
    )]
    Character {
        /// The first such character.
        found: char,
        /// Its position in bytes, from 0.
        at: usize,
    },
    /// `.` or `..`.
    #[error("\".\" and \"..\" are not valid names")]
    Dots,
    /// One of [`RESERVED`].
    #[error("this name is reserved for an internal topic")]
    Reserved,
    /// A group's name cannot contain control characters.
    #[error("a group name cannot contain control characters; found {found:?} at byte {at}")]
    Control {
        /// The first such character.
        found: char,
        /// Its position in bytes, from 0.
        at: usize,
    },
}

fn check_length(name: &str) -> Result<(), NameError> {
    match name.len() {
        0 => Err(NameError::Empty),
        bytes if bytes > NAME_BYTES_MAX => Err(NameError::TooLong { bytes }),
        _ => Ok(()),
    }
}

fn check_topic(name: &str) -> Result<(), NameError> {
    check_length(name)?;
    let strange = |c: &(usize, char)| !(c.1.is_ascii_alphanumeric() || matches!(c.1, '.' | '_' | '-'));
    if let Some((at, found)) = name.char_indices().find(strange) {
        return Err(NameError::Character { found, at });
    }
    if name == "." || name == ".." {
        return Err(NameError::Dots);
    }
    if RESERVED.contains(&name) {
        return Err(NameError::Reserved);
    }
    Ok(())
}

fn check_group(name: &str) -> Result<(), NameError> {
    check_length(name)?;
    match name.char_indices().find(|c| c.1.is_control()) {
        Some((at, found)) => Err(NameError::Control { found, at }),
        None => Ok(()),
    }
}

macro_rules! name {
    ($(#[$doc:meta])* $name:ident, $check:ident) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Arc<str>);

        impl $name {
            /// Checks a name.
            ///
            /// # Errors
            /// The first violated constraint.
            pub fn new(name: &str) -> Result<$name, NameError> {
                $check(name)?;
                Ok($name(name.into()))
            }

            /// The name as text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl FromStr for $name {
            type Err = NameError;

            fn from_str(name: &str) -> Result<$name, NameError> {
                $name::new(name)
            }
        }

        impl AsRef<str> for $name {
            fn as_ref(&self) -> &str {
                &self.0
            }
        }

        impl Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }

        impl From<$name> for String {
            fn from(name: $name) -> String {
                name.as_str().to_owned()
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&*self.0, f)
            }
        }
    };
}

name!(
    /// A topic's name: 1 to 249 of `A-Z a-z 0-9 . _ -`, not `.` or `..`, and none of [`RESERVED`]. Cheap to clone.
    TopicName,
    check_topic
);
name!(
    /// A consumer group's name: 1 to 249 bytes of UTF-8 without control characters. Cheap to clone.
    GroupName,
    check_group
);

#[cfg(test)]
mod tests;
