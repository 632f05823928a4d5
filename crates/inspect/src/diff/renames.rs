//! What a Service, Backend or InferencePool stands for, so that it is recognized under another name.

use std::collections::BTreeSet;
use std::fmt;

use portcullis_api::Object;
use portcullis_api::k8s_openapi::api::core::v1::Service;
use portcullis_api::k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use portcullis_model::{Endpoint, EndpointAddress, EndpointsKey, Hostname, Origin, WeightedBackend};

use super::{Both, Configuration};

/// A port of a Service, or a Backend.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Reference<'m> {
    pub(super) object: &'m Origin,
    pub(super) port: Option<u16>,
}

/// Where a reference's requests arrive.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Destination<'c> {
    Endpoints(Vec<(&'c EndpointAddress, Option<&'c Hostname>)>),
    /// Of a Service or pool whose endpoints are not compared.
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
    /// Those of a pool.
    Numbers(BTreeSet<u16>),
}

/// Whether they have the same name, or are known to lead to the same place.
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

/// A change of a Service or pool whose endpoints are not known. The model does not show it.
pub(super) enum ServiceChange<'c> {
    /// It selects other pods, or another port of them.
    Edited(Both<Destination<'c>>),
    /// A cluster's manifests no longer have it, so it is only assumed to exist.
    Removed,
}

/// The backends of the new configuration that have a [`ServiceChange`].
pub(super) fn changed_services(configurations: Both<&Configuration>) -> BTreeSet<EndpointsKey> {
    let keys = configurations.new.model().clusters.keys().map(|key| &key.endpoints);
    keys.filter(|key| Reference::of_key(key).service_change(configurations).is_some()).cloned().collect()
}

impl Destination<'_> {
    /// Whether one selects all pods of the other, on a port that may be the same.
    pub(super) fn shares_pods(&self, other: &Destination<'_>) -> bool {
        let Destination::Pods { selector: own, port: own_port, .. } = self else { return false };
        let Destination::Pods { selector, port, .. } = other else { return false };
        let shared = own.iter().filter(|label| selector.contains(label)).count();
        shared == own.len().min(selector.len()) && own_port.may_equal(port)
    }
}

impl TargetPort<'_> {
    fn may_equal(&self, other: &TargetPort<'_>) -> bool {
        use TargetPort::{Name, Number, Numbers};
        match (self, other) {
            (Numbers(own), Numbers(other)) => !own.is_disjoint(other),
            (Number(one), Numbers(all)) | (Numbers(all), Number(one)) => {
                all.iter().any(|port| i32::from(*port) == *one)
            }
            (Number(_), Number(_)) | (Name(_), Name(_)) => self == other,
            // Only the pods know the number of a name.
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
    pub(super) fn of(backend: &'m WeightedBackend) -> Reference<'m> {
        Reference { object: &backend.origin, port: backend.port }
    }

    pub(super) fn of_key(key: &'m EndpointsKey) -> Reference<'m> {
        Reference { object: &key.origin, port: Some(key.port).filter(|port| *port != 0) }
    }

    pub(super) fn service_change(self, configurations: Both<&'m Configuration>) -> Option<ServiceChange<'m>> {
        let Both { old, new } = configurations;
        old.defined(self.object)?;
        if new.is_for_cluster()
            && !old.is_cluster()
            && !new.is_cluster()
            && new.defined(self.object).is_none()
        {
            return Some(ServiceChange::Removed);
        }
        let destinations = Both { old: self.destination(old)?, new: self.destination(new)? };
        let are_pods =
            matches!(destinations, Both { old: Destination::Pods { .. }, new: Destination::Pods { .. } });
        (are_pods && destinations.old != destinations.new).then_some(ServiceChange::Edited(destinations))
    }

    /// `None` if it is not known, as for an object that is only assumed to exist.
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

    fn pods_of_service(self, service: &'m Service) -> Option<Destination<'m>> {
        let spec = service.spec.as_ref()?;
        let number = i32::from(self.port?);
        let declared = spec.ports.iter().flatten().find(|declared| declared.port == number)?;
        let port = match &declared.target_port {
            Some(IntOrString::Int(number)) => TargetPort::Number(*number),
            Some(IntOrString::String(name)) => TargetPort::Name(name),
            None => TargetPort::Number(number),
        };
        let selector = spec.selector.as_ref().filter(|selector| !selector.is_empty())?;
        let selector = selector.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        Some(Destination::Pods { namespace: &self.object.namespace, selector, port })
    }
}

impl fmt::Display for Reference<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", crate::trace::Object::of(self.object))?;
        self.port.map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}
