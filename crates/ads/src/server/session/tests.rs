//! Random snapshots and random clients, and the rules of the protocol one by one.

mod native;
mod order;
mod protocol;
mod random;
