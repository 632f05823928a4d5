//! The agent as a process with only its own capabilities, on a node of real namespaces and cgroups.
#![cfg(target_os = "linux")]
#![forbid(unsafe_code)]
#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "a test fails by panicking")]

mod agent_process;
mod enrolment;
mod failures;
mod handover;
mod node;
mod proxy;
mod redirect;
