//! The format language of `produce -f`, `produce --print` and `consume -f`. It has the same letters as `rpk`.
//!
//! `lex` splits a format into tokens; [`Printer`] writes records with a format, and [`Parser`] reads them.

mod blank_lines;
mod lex;
mod number;
mod parser;
mod printer;
mod steps;
mod text;

pub use parser::{Input, InputError, Parser};
pub use printer::{Printer, View};
pub use steps::Steps;
