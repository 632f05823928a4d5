//! Finds the rules that respond 500 because their Envoy route table would be too large.
//!
//! A large virtual host normally has its routes in a *match tree*, but some regular expressions work only in a plain list
//! of routes. Such a list must repeat the matches of all broader hostnames, to which its requests may fall through. A
//! listener may have at most [`LIST_COPIES`] of these repeated matches.

use std::collections::BTreeSet;
use std::fmt;

use portcullis_model::{ListenerId, Model, Origin};

use crate::limits::LIST_COPIES;
use crate::listeners;
use crate::routes::{self, Hostnames};

/// A rule with a match that responds 500 on a listener, because the route table would otherwise be too large.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RuleOverLimit {
    /// The route that has the rule.
    pub route: Origin,
    /// The rule's index in the route, from 0.
    pub index: usize,
    /// The listener on which the rule is not served.
    pub listener: ListenerId,
}

impl fmt::Display for RuleOverLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "spec.rules[{}] has a regular expression that Envoy evaluates only in a list of routes, and the lists of \
             listener {} would repeat more than {LIST_COPIES} matches; requests that the match may take are answered with 500",
            self.index, self.listener
        )
    }
}

/// The rules of a model that its translation does not serve, sorted.
#[must_use]
pub fn rules_over_limit(model: &Model) -> Vec<RuleOverLimit> {
    let mut over_limit = BTreeSet::new();
    for port in model.ports.values() {
        // Plaintext and TLS listeners have separate route tables.
        for table_listeners in [listeners::plaintext(port), listeners::over_tls(port)] {
            let hostnames: Hostnames<'_> =
                table_listeners.iter().map(|listener| &listener.hostname).collect();
            for listener in &table_listeners {
                for (route, index) in routes::rules_over_limit(listener, &hostnames) {
                    over_limit.insert(RuleOverLimit { route, index, listener: listener.id.clone() });
                }
            }
        }
    }
    over_limit.into_iter().collect()
}
