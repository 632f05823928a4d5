//! Applies the subscription changes in a delta xDS request: names added and removed, wildcards, and the versions that a
//! reconnecting proxy already has.

use std::sync::Arc;

use envoy_types::pb::envoy::service::discovery::v3::DeltaDiscoveryRequest;

use super::{SentVersion, Subscription, TooManyNames};
use crate::limits;
use crate::resource::{Engine, ResourceType};
use crate::resource_map::ResourceMap;

/// The name that stands for every resource of a type.
const WILDCARD: &str = "*";

impl Subscription {
    /// Applies a request's subscription changes. `published` holds all resources of the type, which a wildcard covers.
    pub(crate) fn subscribe(
        &mut self,
        kind: ResourceType,
        request: &DeltaDiscoveryRequest,
        published: &ResourceMap,
    ) -> Result<(), TooManyNames> {
        let is_first_request = !self.started;
        self.started = true;
        if is_first_request {
            self.record_initial_versions(request);
        }
        for name in &request.resource_names_unsubscribe {
            self.unsubscribe(name);
        }
        // xDS transport protocol, "How the client specifies what resources to return": a first request without names
        // is a wildcard subscription for listeners and clusters. For Portcullis's native proxy, that holds for every type.
        let is_cluster_or_listener = matches!(kind, ResourceType::Cluster | ResourceType::Listener);
        let empty_means_wildcard =
            is_first_request && (is_cluster_or_listener || kind.engine() == Engine::Native);
        if empty_means_wildcard && request.resource_names_subscribe.is_empty() {
            self.subscribe_to_all(published);
        }

        for name in &request.resource_names_subscribe {
            match name.as_str() {
                WILDCARD => self.subscribe_to_all(published),
                name => self.subscribe_to(name.into(), is_first_request),
            }
        }

        if self.names.len() > limits::MAX_NAMES { Err(TooManyNames) } else { Ok(()) }
    }

    /// Records the versions that the proxy reports having from an earlier stream. Their names become pending, since
    /// they may have changed or been removed meanwhile.
    fn record_initial_versions(&mut self, request: &DeltaDiscoveryRequest) {
        for (name, version) in &request.initial_resource_versions {
            let sent =
                SentVersion { accepted_version: Some(version.as_str().into()), ..SentVersion::default() };
            self.sent_versions.insert(name.as_str().into(), sent);
            self.pending.insert(name.as_str().into());
        }

        // A search for the rules that Envoy rejects in a route table carries over from the earlier stream. Each search
        // needs to know which version of its table Envoy has now.
        for (name, isolation) in &mut self.tables {
            isolation.resume(request.initial_resource_versions.get(&**name).map(String::as_str));
        }
    }

    /// Subscribes to every resource of the type. A proxy that has no resource of the type yet is waiting for a first
    /// response, so it gets one even if there is nothing to send.
    fn subscribe_to_all(&mut self, published: &ResourceMap) {
        self.wildcard = true;
        self.response_due = self.sent_versions.is_empty();
        self.pending.extend(published.keys().cloned());
    }

    /// Subscribes to one name. The resource is sent even if it is unchanged, because the proxy may have discarded it. The
    /// exception is a first request in which the proxy reports that it has the resource.
    fn subscribe_to(&mut self, name: Arc<str>, is_first_request: bool) {
        self.pending.insert(Arc::clone(&name));
        let proxy_has_it = is_first_request && self.sent_versions.contains_key(&name);
        if !proxy_has_it {
            self.resend.insert(Arc::clone(&name));
        }
        self.names.insert(name);
    }

    /// Unsubscribes from one name or from the wildcard, and forgets what was sent for the names that are no longer
    /// covered.
    fn unsubscribe(&mut self, name: &str) {
        if name == WILDCARD {
            self.wildcard = false;
            let names = &self.names;
            self.sent_versions.retain(|name, _| names.contains(name));
            return;
        }

        let Some(name) = self.names.take(name) else { return };
        if self.wildcard {
            // The proxy cannot tell whether the wildcard still covers the name, and so whether to keep the resource. The
            // server tells it by sending either the resource or its removal.
            self.pending.insert(Arc::clone(&name));
            self.resend.insert(name);
        } else {
            self.sent_versions.remove(&name);
            self.resend.remove(&name);
        }
    }
}
