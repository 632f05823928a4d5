//! Warns of rules that take requests away from a protected rule, and lack its protections.
//!
//! A request is handled by exactly one rule. If `/admin` needs a login, and another route matches `/admin/api` without
//! one, requests for `/admin/api` skip the login. Users often expect the protections of both rules to apply.
//!
//! The lint makes up sample requests (as `diff` does), finds the rules that match each in the proxy's order of
//! precedence, and compares their protections.
//!
//! Read in this order: `contenders` (the matches that compete on each listener), `search` (which match gets which
//! request), `connections` (the same for L4 routes), `findings` (the diagnostics).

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
