//! Remembers the hostnames whose routes or listeners have changed recently.
//!
//! Requests that match no rule are normal on the internet, because bots make up hostnames. They are only alarming if
//! the host used to be served. This memory tells the two cases apart.

use std::collections::HashMap;
use std::sync::Arc;

use jiff::Timestamp;
use portcullis_api::Object;
use portcullis_controller_core::ConfigurationChange;
use portcullis_model::HostPattern;
use serde_json::Value;

use super::thresholds::CHANGED_HOST_MEMORY;
use crate::offline::references;

#[derive(Default)]
pub(super) struct ChangedHosts {
    /// The hostnames that the objects had before their change, each with the time of its latest change.
    hosts: HashMap<HostPattern, Timestamp>,
    /// When a route or a listener last changed, with or without a hostname.
    last_change: Option<Timestamp>,
    /// The newest change that has been read.
    latest_read: Option<Arc<ConfigurationChange>>,
}

impl ChangedHosts {
    /// Records the hostnames in the changes that have not been read yet. `changes` has the newest first.
    pub(super) fn read(&mut self, changes: &[Arc<ConfigurationChange>]) {
        let latest_read = std::mem::replace(&mut self.latest_read, changes.first().cloned());
        for change in changes {
            // Edits in quick succession are merged into one change, so the change that was read last may have grown
            // since. It then has the same number but is a new `Arc`, and must be read again.
            let was_read = latest_read
                .as_ref()
                .is_some_and(|read| change.number < read.number || Arc::ptr_eq(change, read));
            if was_read {
                break;
            }

            for hosts in change.edits.values().filter_map(|edit| hostnames(edit.previous()?)) {
                self.add(hosts, change.time);
            }
        }
    }

    pub(super) fn add(&mut self, hosts: Vec<HostPattern>, time: Timestamp) {
        self.last_change = self.last_change.max(Some(time));
        for host in hosts {
            let latest = self.hosts.entry(host).or_insert(time);
            *latest = time.max(*latest);
        }
    }

    pub(super) fn forget_old(&mut self, now: Timestamp) {
        let oldest = now.checked_sub(CHANGED_HOST_MEMORY).unwrap_or(Timestamp::MIN);
        self.hosts.retain(|_, time| *time > oldest);
        self.last_change.take_if(|time| *time <= oldest);
    }

    /// Whether a change may have affected this host. For an unknown host, any change of a route or listener may have.
    pub(super) fn includes(&self, host: Option<&str>) -> bool {
        match host {
            Some(host) => self.hosts.keys().any(|pattern| pattern.matches(host)),
            None => self.last_change.is_some(),
        }
    }
}

/// The items of a list in an object's `spec`. Empty if the list is not set.
fn spec_items(object: &Object, field: &str) -> Option<Vec<Value>> {
    let json = references::json(object)?;
    Some(json.get("spec")?.get(field).and_then(Value::as_array).cloned().unwrap_or_default())
}

/// The hostnames that an object names. `None` for the kinds that do not decide which hosts are served.
fn hostnames(object: &Object) -> Option<Vec<HostPattern>> {
    let pattern = |name: &Value| name.as_str().map(HostPattern::parse);
    match object {
        Object::Gateway(_) | Object::ListenerSet(_) => {
            let listeners = spec_items(object, "listeners")?;
            Some(listeners.iter().filter_map(|listener| pattern(listener.get("hostname")?)).collect())
        }
        Object::HttpRoute(_) | Object::GrpcRoute(_) | Object::TlsRoute(_) => {
            let names: Vec<HostPattern> =
                spec_items(object, "hostnames")?.iter().filter_map(pattern).collect();

            // A route without hostnames serves any host.
            Some(if names.is_empty() { vec![HostPattern::Any] } else { names })
        }
        Object::Ingress(ingress) => {
            let hosts = ingress.rules.iter().map(|rule| &*rule.host);
            Some(
                hosts
                    .map(|host| if host.is_empty() { HostPattern::Any } else { HostPattern::parse(host) })
                    .collect(),
            )
        }
        _ => None,
    }
}
