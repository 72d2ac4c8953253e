//! Compacted topics with replicas, damage and several rounds of cleaning.

mod damage;
mod replicas;
mod settings;
