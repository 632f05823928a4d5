//! What the program writes: logs that never block, text that stays text, statuses that fit; and, on both engines, backend
//! connections that belong to one client.

mod blocked;
mod connection_auth;
mod escapes;
mod failures;
mod process;
mod statuses;
