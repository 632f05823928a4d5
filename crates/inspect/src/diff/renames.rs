//! Works out where a Service, Backend or InferencePool sends requests: to which endpoints, or to which pods.
//!
//! `diff` needs this for two things. A backend that was only renamed must not be reported as a different backend. And a
//! Service that keeps its name but selects other pods must be reported as changed.

use std::collections::BTreeSet;
use std::fmt;

use portcullis_api::Object;
use portcullis_api::k8s_openapi::api::core::v1::Service;
use portcullis_api::k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use portcullis_model::{Endpoint, EndpointAddress, EndpointsKey, Hostname, Origin, WeightedBackend};

use super::{Both, Configuration};

/// A reference to a backend: a port of a Service, or a Backend.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Reference<'m> {
    pub(super) object: &'m Origin,
    pub(super) port: Option<u16>,
}

/// Where a reference's requests arrive.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Destination<'c> {
    Endpoints(Vec<(&'c EndpointAddress, Option<&'c Hostname>)>),
    /// The pods that a Service or pool selects. Used if its endpoints are unknown (as in Kubernetes), or if it has
    /// none.
    Pods {
        namespace: &'c str,
        selector: Vec<(&'c str, &'c str)>,
        port: TargetPort<'c>,
    },
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TargetPort<'c> {
    Number(i32),
    Name(&'c str),
    /// The target ports of an InferencePool.
    Numbers(BTreeSet<u16>),
}

/// Whether an old and a new reference have the same name, or are known to lead to the same place.
pub(super) fn is_equivalent(
    Both { old, new }: Both<Reference<'_>>,
    configurations: Both<&Configuration>,
) -> bool {
    if old == new {
        return true;
    }
    let Some(destination) = old.destination(configurations.old) else { return false };
    old.object.kind == new.object.kind && Some(destination) == new.destination(configurations.new)
}

/// A change to a Service or pool whose endpoints are not known. The generated proxy configuration (the *model*) stays
/// the same, so the change must be found in the objects themselves.
pub(super) enum ServiceChange<'c> {
    /// The object selects other pods, or another port of them.
    Edited(Both<Destination<'c>>),
    /// The object was deleted from manifests that are meant for a cluster. A placeholder now stands in for it, so its
    /// routes still seem to work.
    Removed,
}

/// The backends of the new configuration that have a [`ServiceChange`].
pub(super) fn changed_services(configurations: Both<&Configuration>) -> BTreeSet<EndpointsKey> {
    let keys = configurations.new.model().clusters.keys().map(|key| &key.endpoints);
    keys.filter(|key| Reference::from_key(key).service_change(configurations).is_some()).cloned().collect()
}

impl Destination<'_> {
    /// Whether either destination selects all pods of the other, on a port that may be the same.
    pub(super) fn shares_pods(&self, other: &Destination<'_>) -> bool {
        let Destination::Pods { selector, port, .. } = self else { return false };
        let Destination::Pods { selector: other_selector, port: other_port, .. } = other else {
            return false;
        };

        let shared_labels = selector.iter().filter(|label| other_selector.contains(label)).count();
        let is_either_a_subset = shared_labels == selector.len().min(other_selector.len());
        is_either_a_subset && port.may_equal(other_port)
    }
}

impl TargetPort<'_> {
    fn may_equal(&self, other: &TargetPort<'_>) -> bool {
        use TargetPort::{Name, Number, Numbers};
        match (self, other) {
            (Numbers(numbers), Numbers(other_numbers)) => !numbers.is_disjoint(other_numbers),
            (Number(number), Numbers(numbers)) | (Numbers(numbers), Number(number)) => {
                numbers.iter().any(|port| i32::from(*port) == *number)
            }
            (Number(_), Number(_)) | (Name(_), Name(_)) => self == other,
            // Only the pods know which number a named port has, so it may be any number.
            (Name(_), _) | (_, Name(_)) => true,
        }
    }
}

impl fmt::Display for Destination<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Destination::Pods { selector, port, .. } = self else { return f.write_str("its endpoints") };
        let labels: Vec<String> = selector.iter().map(|(name, value)| format!("{name}={value}")).collect();
        match port {
            TargetPort::Number(number) => write!(f, "port {number} of the pods with {}", labels.join(",")),
            TargetPort::Numbers(numbers) => {
                let numbers: Vec<String> = numbers.iter().map(u16::to_string).collect();
                write!(f, "port {} of the pods with {}", numbers.join(" and "), labels.join(","))
            }
            TargetPort::Name(name) => write!(f, "port {name} of the pods with {}", labels.join(",")),
        }
    }
}

impl<'m> Reference<'m> {
    pub(super) fn to(backend: &'m WeightedBackend) -> Reference<'m> {
        Reference { object: &backend.origin, port: backend.port }
    }

    /// The reference that an `EndpointsKey` stands for. Port 0 in the key means that the reference has no port.
    pub(super) fn from_key(key: &'m EndpointsKey) -> Reference<'m> {
        Reference { object: &key.origin, port: Some(key.port).filter(|port| *port != 0) }
    }

    /// How the referenced object has changed in a way that the model does not show. `None` if it has not, or is new.
    pub(super) fn service_change(self, configurations: Both<&'m Configuration>) -> Option<ServiceChange<'m>> {
        let Both { old, new } = configurations;

        // An object that the old configuration does not define is new, and so has not changed.
        old.defined(self.object)?;

        let compares_manifests_for_cluster =
            new.is_for_cluster() && !old.is_live_cluster() && !new.is_live_cluster();
        if compares_manifests_for_cluster && new.defined(self.object).is_none() {
            return Some(ServiceChange::Removed);
        }

        let destinations = Both { old: self.destination(old)?, new: self.destination(new)? };
        let are_pods =
            matches!(destinations, Both { old: Destination::Pods { .. }, new: Destination::Pods { .. } });
        if are_pods && destinations.old != destinations.new {
            return Some(ServiceChange::Edited(destinations));
        }
        None
    }

    /// Where the reference's requests arrive. `None` if that is unknown,
    /// as for an object that is only assumed to exist.
    pub(super) fn destination(self, configuration: &'m Configuration) -> Option<Destination<'m>> {
        let address = |endpoint: &'m Endpoint| (&endpoint.address, endpoint.hostname.as_ref());
        match configuration.compared_endpoints(self.object, self.port) {
            Some(endpoints) if !endpoints.is_empty() => {
                Some(Destination::Endpoints(endpoints.iter().map(address).collect()))
            }
            _ => self.pods(configuration),
        }
    }

    fn pods(self, configuration: &'m Configuration) -> Option<Destination<'m>> {
        match configuration.defined(self.object)? {
            Object::Service(service) => self.pods_of_service(service),
            Object::InferencePool(pool) => Some(Destination::Pods {
                namespace: &self.object.namespace,
                selector: pool.spec.selector.labels().collect(),
                port: TargetPort::Numbers(
                    pool.spec.target_ports.iter().map(|port| port.number.get()).collect(),
                ),
            }),
            _ => None,
        }
    }

    /// The pods and the target port behind this port of a Service. `None` if it has no such port, or no selector.
    fn pods_of_service(self, service: &'m Service) -> Option<Destination<'m>> {
        let spec = service.spec.as_ref()?;
        let number = i32::from(self.port?);
        let declared = spec.ports.iter().flatten().find(|declared| declared.port == number)?;
        let port = match &declared.target_port {
            Some(IntOrString::Int(number)) => TargetPort::Number(*number),
            Some(IntOrString::String(name)) => TargetPort::Name(name),
            // A port without a `targetPort` leads to the same port number on the pods.
            None => TargetPort::Number(number),
        };

        let selector = spec.selector.as_ref().filter(|selector| !selector.is_empty())?;
        let selector = selector.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        Some(Destination::Pods { namespace: &self.object.namespace, selector, port })
    }
}

impl fmt::Display for Reference<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", crate::trace::Object::from_origin(self.object))?;
        if let Some(port) = self.port {
            write!(f, ":{port}")?;
        }
        Ok(())
    }
}
