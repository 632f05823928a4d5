//! Rules that take requests from a protected rule, and lack its protections.
//!
//! The requests are the samples of `diff`, the order of rules is that of `routing`, and the model says what is lost.
//!
//! Read in this order: `contenders` (the matches that compete on each listener), `search` (who gets which request),
//! `connections` (the same for L4 routes), `findings` (the diagnostics).

mod connections;
mod contenders;
mod findings;
mod search;

use std::sync::Arc;

use portcullis_model::Port;

pub(super) use findings::Findings;

/// Searches all listeners of these ports. Each port must be listed once, however many addresses it has.
pub(super) fn find<'m>(ports: &[&'m Arc<Port>]) -> Findings<'m> {
    let mut findings = Findings::default();
    for port in ports {
        for listener in contenders::on_port(port) {
            search::examine(&listener, &mut findings);
        }
        for listener in &port.listeners {
            connections::examine(listener, &mut findings);
        }
    }
    findings
}

#[cfg(test)]
mod tests;
