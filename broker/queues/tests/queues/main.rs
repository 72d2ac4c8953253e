//! The rules of queues, through the commands that a coordinator applies.

mod admission;
mod arbitrary;
mod backlog;
mod budgets;
mod fairness;
mod isolation;
mod leases;
mod lifecycle;
mod order;
mod scene;
