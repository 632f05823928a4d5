//! Envoy Gateway's policies: what they target, and what follows while their settings have no effect.
//!
//! A policy that protects closes its targets: their traffic is refused, never served without it. Any other policy gets
//! a warning. Precedence plays no part in this, since a narrower policy could not be enforced either.

mod closures;
mod protection;
mod status;
mod targets;

pub(crate) use closures::{Closure, of_listener, of_route};
pub(crate) use status::{outcome, report_closures};
