//! Compares the settings that belong to a whole port: the addresses at which it is bound, and how its automatic (ACME)
//! certificates are ordered.
//!
//! `diff` finds most changes by tracing sample requests through the listeners. These settings are not part of any
//! listener, so they are compared directly.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use portcullis_model::{HostPattern, ListenerProtocol, Model};
use portcullis_store::{AcmeRequest, DnsChallenges};

use super::entries::Entry;
use super::{Both, ChangeKind, Configuration, Difference, Statement};
use crate::origin::origin;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum PortSetting {
    Address(IpAddr),
    Certificate { hostname: Arc<str>, directory: Arc<str> },
}

impl PortSetting {
    fn for_order(order: &AcmeRequest) -> PortSetting {
        PortSetting::Certificate {
            hostname: Arc::clone(&order.hostname),
            directory: Arc::clone(&order.directory),
        }
    }

    fn statement(&self) -> Statement {
        match self {
            PortSetting::Address(address) => Statement { aspect: "address", value: address.to_string() },
            PortSetting::Certificate { hostname, directory } => {
                Statement { aspect: "certificate", value: format!("for {hostname} from {directory}") }
            }
        }
    }
}

/// How the settings of a port (`entry`) differ between the old and the new configuration. `None` if they do not differ.
/// Also `None` if only one configuration has the port, because the sample requests already show that.
pub(super) fn difference(
    entry: &Entry,
    configurations: Both<&Configuration>,
    dns_challenges: &Both<DnsChallenges>,
) -> Option<Difference> {
    // In Kubernetes these settings do not apply: a Service provides the addresses, and certificates are issued by
    // something other than Portcullis.
    let is_in_cluster =
        |configuration: &Configuration| configuration.is_for_cluster() || configuration.is_live_cluster();
    if is_in_cluster(configurations.old) || is_in_cluster(configurations.new) {
        return None;
    }
    if entry.addresses.old.is_empty() || entry.addresses.new.is_empty() {
        return None;
    }

    let orders = configurations
        .map_with_side(|side, configuration| acme_requests(configuration, entry.models.get(side)));
    let settings: Both<BTreeSet<PortSetting>> = orders.map_with_side(|side, orders| {
        let addresses = entry.addresses.get(side).iter().copied().map(PortSetting::Address);
        addresses.chain(orders.iter().map(PortSetting::for_order)).collect()
    });

    let old: Vec<Statement> = settings.old.difference(&settings.new).map(PortSetting::statement).collect();
    let mut new: Vec<Statement> =
        settings.new.difference(&settings.old).map(PortSetting::statement).collect();
    if orders
        .old
        .iter()
        .any(|old| orders.new.iter().any(|new| has_other_order_settings(old, new, dns_challenges)))
    {
        let value = "the account, the challenge or the trusted CAs of an ACME order".to_owned();
        new.push(Statement { aspect: "changed", value });
    }

    if old.is_empty() && new.is_empty() {
        return None;
    }
    Some(Difference {
        kind: ChangeKind::Changed,
        lost_protections: Vec::new(),
        weakened_protections: Vec::new(),
        changed_protections: Vec::new(),
        outage: None,
        exposed_backends: Vec::new(),
        old,
        new,
    })
}

/// The orders of automatic certificates that are for the TLS listeners of a model.
fn acme_requests(configuration: &Configuration, model: &Model) -> Vec<AcmeRequest> {
    let all = configuration.acme_requests();
    all.iter()
        .filter(|request| is_for_model(request, model))
        .map(|request| AcmeRequest::clone(request))
        .collect()
}

/// Whether the model has a listener that would use the ordered certificate.
fn is_for_model(request: &AcmeRequest, model: &Model) -> bool {
    model.ports.values().flat_map(|port| &port.listeners).any(|listener| {
        listener.protocol != ListenerProtocol::Http
            && listener.id.gateway == origin(&request.gateway)
            && HostPattern::parse(&request.hostname).meet(&listener.hostname).is_some()
    })
}

/// Whether the same certificate is ordered from the same CA, but with other settings, such as the account or challenge.
fn has_other_order_settings(
    old: &AcmeRequest,
    new: &AcmeRequest,
    dns_challenges: &Both<DnsChallenges>,
) -> bool {
    // Compare everything except the Gateway, because a renamed Gateway alone is no difference.
    let with_new_gateway = AcmeRequest { gateway: new.gateway.clone(), ..old.clone() };
    let differs = with_new_gateway != *new || dns_challenges.old.get(old) != dns_challenges.new.get(new);
    old.hostname == new.hostname && old.directory == new.directory && differs
}
