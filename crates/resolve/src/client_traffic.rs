//! ClientTrafficPolicy: how listeners treat their clients.
//!
//! Read in this order: [`settings`] (one policy on its own, with [`connections`], [`http`] and [`tls`]), [`listener`] (the
//! policy as it applies to one listener), [`shared_ports`] (settings that listeners of one port must agree on).
//!
//! An invalid policy blocks the listeners that it applies to: requests get 500, and if it has TLS settings, handshakes fail.

mod connections;
mod http;
mod listener;
mod settings;
mod shared_ports;
mod tls;

use portcullis_api::{Kind, ObjectKey};

use crate::finding::Finding;
use crate::listeners::DeclaredListeners;
use crate::outcome::Outcome;
use crate::policies::{PolicyUse, policy_outcome};
use crate::view::View;
pub(crate) use listener::{client_policy, enables_http3, http3_ports};
use settings::ClientSettingsOf;

/// The status and diagnostics of a policy.
pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    policy_outcome(view, key, &|policy_use: &PolicyUse<'_>| {
        let settings = view.get(&ClientSettingsOf { policy: key.clone() });
        let mut findings: Vec<Finding> =
            settings.iter().flat_map(|settings| settings.findings.clone()).collect();
        findings.extend(listener_findings(view, key, &policy_use.target.object));
        findings
    })
}

/// The findings about a policy on those listeners of its target that it applies to.
fn listener_findings(view: &View<'_>, policy: &ObjectKey, owner: &ObjectKey) -> Vec<Finding> {
    let sets = if owner.kind == Kind::Gateway { view.attached(Kind::ListenerSet, owner) } else { Vec::new() };
    let mut findings = Vec::new();
    for other in std::iter::once(owner).chain(&sets) {
        for index in 0..view.get(&DeclaredListeners { owner: other.clone() }).len() {
            let Some(applied) = client_policy(view, other, index) else { continue };
            if applied.policy == *policy {
                // A ListenerSet that does not fit its Gateway's policy is blocked alone, and reports that itself.
                let reported =
                    applied.findings.iter().filter(|finding| other == owner || !finding.is_error());
                findings.extend(reported.cloned());
            }
        }
    }
    findings
}
