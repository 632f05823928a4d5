//! Facts that differ only in the names of objects with the same effect.

use std::collections::BTreeMap;

use portcullis_api::Object;
use portcullis_api::k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use portcullis_model::{Endpoint, EndpointAddress, Hostname};

use super::effect::{Effect, Fact, Reference};
use super::{Both, Configuration};

/// The facts that only one side has, without the pairs of them that a renaming explains.
pub(super) fn changed_facts<'e>(
    effects: &'e Both<Effect>,
    configurations: Both<&Configuration>,
) -> Both<Vec<&'e Fact>> {
    let is_renamed = |old: &Fact, new: &Fact| {
        let anonymized = effects.old.anonymized.get(old).zip(effects.new.anonymized.get(new));
        old.aspect == new.aspect
            && anonymized.is_some_and(|(old, new)| {
                (&old.value, old.references.len()) == (&new.value, new.references.len())
                    && old
                        .references
                        .iter()
                        .zip(&new.references)
                        .all(|(old, new)| is_equivalent(Both { old, new }, configurations))
            })
    };
    let mut new: Vec<&Fact> = effects.new.facts.difference(&effects.old.facts).collect();
    let old = effects.old.facts.difference(&effects.new.facts).filter(|old| {
        let renamed = new.iter().position(|new| is_renamed(old, new));
        renamed.map(|index| new.remove(index)).is_none()
    });
    Both { old: old.collect(), new }
}

fn is_equivalent(Both { old, new }: Both<&Reference>, configurations: Both<&Configuration>) -> bool {
    old == new
        || (old.object.kind == new.object.kind
            && content(old, configurations.old)
                .is_some_and(|old| Some(old) == content(new, configurations.new)))
}

/// What an object is for the requests that depend on it.
#[derive(PartialEq)]
enum Content<'c> {
    Endpoints(Vec<(&'c EndpointAddress, Option<&'c Hostname>)>),
    /// A Service whose endpoints are not compared.
    Pods {
        namespace: &'c str,
        selector: &'c BTreeMap<String, String>,
        port: IntOrString,
    },
    /// A Secret or ConfigMap. The name of an only key is left out, since a wrong one makes its policy invalid.
    Data(Vec<(Option<&'c str>, &'c [u8])>),
}

/// `None` if it is not known, as for an object that is only assumed to exist.
fn content<'c>(
    Reference { object, port }: &'c Reference,
    configuration: &'c Configuration,
) -> Option<Content<'c>> {
    let address = |endpoint: &'c Endpoint| (&endpoint.address, endpoint.hostname.as_ref());
    if let Some(endpoints) = configuration.compared_endpoints(object, *port).filter(|all| !all.is_empty()) {
        return Some(Content::Endpoints(endpoints.iter().map(address).collect()));
    }
    let data = |entries: Vec<(&'c str, &'c [u8])>| {
        let has_several = entries.len() > 1;
        Content::Data(entries.into_iter().map(|(key, value)| (has_several.then_some(key), value)).collect())
    };
    match configuration.defined(object)? {
        Object::Secret(secret) => {
            Some(data(secret.data.iter().map(|(key, value)| (&**key, value.expose())).collect()))
        }
        Object::ConfigMap(map) => {
            let texts = map.data.iter().flatten().map(|(key, text)| (&**key, text.as_bytes()));
            let bytes = map.binary_data.iter().flatten().map(|(key, bytes)| (&**key, &*bytes.0));
            Some(data(texts.chain(bytes).collect()))
        }
        Object::Service(service) => {
            let spec = service.spec.as_ref()?;
            let declared =
                spec.ports.iter().flatten().find(|declared| Some(declared.port) == port.map(i32::from))?;
            Some(Content::Pods {
                namespace: &object.namespace,
                selector: spec.selector.as_ref().filter(|selector| !selector.is_empty())?,
                port: declared.target_port.clone().unwrap_or(IntOrString::Int(declared.port)),
            })
        }
        _ => None,
    }
}
