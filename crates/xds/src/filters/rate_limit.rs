//! Local and global rate limits.

mod global;
mod local;
mod selector;
