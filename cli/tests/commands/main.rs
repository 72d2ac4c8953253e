//! The command line as a process: its output and its exit codes, with a real broker.

mod broker;
mod exports;
mod files;
mod groups;
mod load;
mod records;
mod security;
mod serve;
mod signals;
mod topics;
mod unreached;
