//! Local and global rate limits.

mod client;
mod global;
mod local;
mod selector;
