//! Identifies a build of the `caudal` binary by its time and its commit.
//!
//! A build script could do this too, but after each commit Cargo would compile its whole package again, and every test that
//! depends on the package. A macro affects only the crate that calls it: the three lines of `main.rs`.

mod checkout;

use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use proc_macro::TokenStream;

use checkout::Checkout;

/// Expands to `(seconds, source)`, of type `(i64, &str)`.
///
/// | the sources | seconds since the epoch | source |
/// |---|---|---|
/// | are a commit | of the commit | `COUNT.gHASH`, where `COUNT` is the number of commits in its history |
/// | have uncommitted changes | of the build | `COUNT.gHASH.dirty` |
/// | are not in Git, or Git is missing | of the build | `nogit` |
///
/// `SOURCE_DATE_EPOCH` replaces the time of the build.
#[proc_macro]
pub fn stamp(_: TokenStream) -> TokenStream {
    let package = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").expect("Cargo runs the compiler"));
    let checkout = Checkout::find(&package);
    let (seconds, source) = checkout::stamp(checkout.as_ref(), build_time());
    // Cargo compiles the caller again when a file that it includes changes or disappears.
    let files = checkout.iter().flat_map(|checkout| &checkout.head_files);
    let includes: String = files.map(|file| format!("const _: &[u8] = include_bytes!({file:?});")).collect();
    format!("{{ {includes} ({seconds}, {source:?}) }}").parse().expect("the expansion is valid Rust")
}

#[expect(clippy::disallowed_methods, reason = "the time of the build")]
fn build_time() -> u64 {
    let fixed = std::env::var("SOURCE_DATE_EPOCH").ok().and_then(|seconds| seconds.parse().ok());
    fixed.unwrap_or_else(|| SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs())
}
