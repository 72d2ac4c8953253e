//! Enums for the sets of names that brokers send as strings.

/// Declares an enum with the name of each variant, and a variant for the names of later releases.
macro_rules! named_enum {
    ($(#[$doc:meta])* $type:ident { $($(#[$variant_doc:meta])* $variant:ident = $name:literal,)* }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum $type {
            $($(#[$variant_doc])* $variant,)*
            /// A value that this release of the SDK does not know.
            Unknown,
        }

        impl $type {
            /// Its name in the gRPC API and in the CLI's output.
            pub fn name(self) -> &'static str {
                match self {
                    $($type::$variant => $name,)*
                    $type::Unknown => "unknown",
                }
            }

            pub(super) fn from_name(name: &str) -> $type {
                match name {
                    $($name => $type::$variant,)*
                    _ => $type::Unknown,
                }
            }
        }
    };
}

pub(super) use named_enum;
