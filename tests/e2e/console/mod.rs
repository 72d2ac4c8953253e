//! The console over HTTP: who reaches it, and what they may see. `tests/console/` drives its pages with a browser.

mod certificates;
mod connections;
mod dead_letters;
mod downloads;
mod exposure;
mod import_mode;
mod keys;
mod lag;
mod login;
mod losses;
mod offers;
mod previews;
mod produce;
mod schemas;
mod search;
mod tiered;
mod validation;
