//! Clusters that must repair and balance themselves. Unlike in the other simulations, a host may die for good or return with an
//! empty disk and a new node id, and nothing is revived or undrained before the result is checked.

mod cluster;
mod convergence;
mod host;
mod invariants;
mod links;
mod load;
mod operator;
mod repairs;
