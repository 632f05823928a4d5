//! What a Service or Backend stands for, so that it is recognized under another name.

use std::collections::BTreeMap;

use portcullis_api::Object;
use portcullis_api::k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use portcullis_model::{Endpoint, EndpointAddress, Hostname, Origin};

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
    /// Of a Service whose endpoints are not compared.
    Pods {
        namespace: &'c str,
        selector: &'c BTreeMap<String, String>,
        port: TargetPort<'c>,
    },
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TargetPort<'c> {
    Number(i32),
    Name(&'c str),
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

impl<'m> Reference<'m> {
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
        let Object::Service(service) = configuration.defined(self.object)? else { return None };
        let spec = service.spec.as_ref()?;
        let number = i32::from(self.port?);
        let declared = spec.ports.iter().flatten().find(|declared| declared.port == number)?;
        let port = match &declared.target_port {
            Some(IntOrString::Int(number)) => TargetPort::Number(*number),
            Some(IntOrString::String(name)) => TargetPort::Name(name),
            None => TargetPort::Number(number),
        };
        let selector = spec.selector.as_ref().filter(|selector| !selector.is_empty())?;
        Some(Destination::Pods { namespace: &self.object.namespace, selector, port })
    }
}
