//! The decoded resources, by type and name.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

use portcullis_ads::{Received, Refused, ResourceType};
use portcullis_model::{BindAddress, Endpoints, Rule};

use crate::body::{ClusterBody, ListenerBody, PortBody, Reference, RouteBody, Secret, SecretBody};
use crate::{cbor, names, unsupported};

/// All received resources.
#[derive(Default)]
pub(super) struct Held {
    pub(super) ports: Kept<(BindAddress, PortBody)>,
    pub(super) listeners: Kept<ListenerBody>,
    pub(super) routes: Kept<RouteBody>,
    pub(super) rules: Kept<Arc<Rule>>,
    pub(super) clusters: Kept<ClusterBody>,
    pub(super) endpoints: Kept<Arc<Endpoints>>,
    pub(super) secrets: Kept<Secret>,
}

/// The received resources of one type.
pub(super) struct Kept<T> {
    /// Whether any response has arrived, even an empty one.
    came: bool,
    entries: BTreeMap<Reference, Option<T>>,
    /// Resources that stay in use because their next version was rejected. They may refer to removed resources.
    outdated: BTreeSet<Reference>,
    /// Resources removed while an outdated one may refer to them. They are not waited for.
    gone: BTreeSet<Reference>,
}

/// Something that has not arrived yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Lacking {
    /// The first response of a type.
    Type(ResourceType),
    /// A resource that another one refers to.
    Resource(ResourceType, Reference),
    /// A rule of a route.
    Rule(Reference),
}

impl fmt::Display for Lacking {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Lacking::Type(kind) => write!(f, "the first {}", kind.url()),
            Lacking::Resource(kind, name) => write!(f, "{} {name}", kind.url()),
            Lacking::Rule(route) => write!(f, "a rule of {route}"),
        }
    }
}

impl Held {
    pub(super) fn apply(
        &mut self,
        kind: ResourceType,
        changed: Vec<Received>,
        removed: &[String],
    ) -> Vec<Refused> {
        let outdated = self.is_partly_outdated();
        let refused = match kind {
            ResourceType::NativeSecret => self.secrets.apply(changed, removed, outdated, secret),
            ResourceType::NativeCluster => self.clusters.apply(changed, removed, outdated, cluster),
            ResourceType::NativeEndpoints => self.endpoints.apply(changed, removed, outdated, endpoints),
            ResourceType::NativeRule => self.rules.apply(changed, removed, outdated, rule),
            ResourceType::NativeRoute => {
                self.routes.apply(changed, removed, outdated, |_, body| cbor::read(body))
            }
            ResourceType::NativeListener => self.listeners.apply(changed, removed, outdated, listener),
            ResourceType::NativePort => self.ports.apply(changed, removed, outdated, port),
            _ => {
                let why = || format!("{} is no type of this proxy's", kind.url());
                return changed.into_iter().map(|one| Refused { name: one.name, why: why() }).collect();
            }
        };
        if outdated && !self.is_partly_outdated() {
            self.forget_gone();
        }
        refused
    }

    /// Whether any resource stays in use although its next version was rejected.
    pub(super) fn is_partly_outdated(&self) -> bool {
        let Held { ports, listeners, routes, rules, clusters, endpoints, secrets } = self;
        !(ports.outdated.is_empty()
            && listeners.outdated.is_empty()
            && routes.outdated.is_empty()
            && rules.outdated.is_empty()
            && clusters.outdated.is_empty()
            && endpoints.outdated.is_empty()
            && secrets.outdated.is_empty())
    }

    /// Forgets removed resources, once nothing outdated can refer to them.
    fn forget_gone(&mut self) {
        let Held { ports, listeners, routes, rules, clusters, endpoints, secrets } = self;
        for gone in [
            &mut ports.gone,
            &mut listeners.gone,
            &mut routes.gone,
            &mut rules.gone,
            &mut clusters.gone,
            &mut endpoints.gone,
            &mut secrets.gone,
        ] {
            gone.clear();
        }
    }

    /// Fails with a type for which no response has arrived.
    pub(super) fn came(&self) -> Result<(), Lacking> {
        let came = [
            (ResourceType::NativeSecret, self.secrets.came),
            (ResourceType::NativeCluster, self.clusters.came),
            (ResourceType::NativeEndpoints, self.endpoints.came),
            (ResourceType::NativeRule, self.rules.came),
            (ResourceType::NativeRoute, self.routes.came),
            (ResourceType::NativeListener, self.listeners.came),
            (ResourceType::NativePort, self.ports.came),
        ];
        came.into_iter().find(|(_, came)| !came).map_or(Ok(()), |(kind, _)| Err(Lacking::Type(kind)))
    }
}

impl<T> Default for Kept<T> {
    fn default() -> Kept<T> {
        Kept { came: false, entries: BTreeMap::new(), outdated: BTreeSet::new(), gone: BTreeSet::new() }
    }
}

impl<T: PartialEq> Kept<T> {
    fn apply(
        &mut self,
        changed: Vec<Received>,
        removed: &[String],
        outdated: bool,
        read: fn(&str, &[u8]) -> Result<T, String>,
    ) -> Vec<Refused> {
        self.came = true;
        for name in removed {
            self.outdated.remove(&**name);
            if let Some((name, _)) = self.entries.remove_entry(&**name)
                && outdated
            {
                self.gone.insert(name);
            }
        }
        changed.into_iter().filter_map(|received| self.take(received, read)).collect()
    }

    fn take(&mut self, received: Received, read: fn(&str, &[u8]) -> Result<T, String>) -> Option<Refused> {
        let Received { name, body, .. } = received;
        let key: Reference = name.as_str().into();
        self.gone.remove(&key);
        let known = self.entries.entry(Arc::clone(&key)).or_default();
        match read(&name, &body) {
            Ok(read) => {
                self.outdated.remove(&key);
                if known.as_ref() != Some(&read) {
                    *known = Some(read);
                }
                None
            }
            Err(why) => {
                if known.is_some() {
                    self.outdated.insert(key);
                }
                Some(Refused { name, why })
            }
        }
    }
}

impl<T> Kept<T> {
    /// The resource with this name. `None` if it was rejected or removed, and an error if it has not arrived.
    pub(super) fn get(&self, kind: ResourceType, name: &str) -> Result<Option<&T>, Lacking> {
        match self.entries.get(name) {
            Some(entry) => Ok(entry.as_ref()),
            None if self.gone.contains(name) => Ok(None),
            None => Err(Lacking::Resource(kind, name.into())),
        }
    }

    /// All decoded resources, in name order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&Reference, &T)> {
        self.entries.iter().filter_map(|(name, entry)| Some((name, entry.as_ref()?)))
    }

    /// The entries whose names have this prefix, with `None` for rejected and removed ones.
    pub(super) fn beginning<'k>(&'k self, with: &'k str) -> impl Iterator<Item = Option<&'k T>> {
        let from = (Bound::Included(with), Bound::Unbounded);
        let there = self.entries.range::<str, _>(from);
        let there =
            there.take_while(move |(name, _)| name.starts_with(with)).map(|(_, entry)| entry.as_ref());
        let gone = self.gone.range::<str, _>(from).take_while(move |name| name.starts_with(with));
        there.chain(gone.map(|_| None))
    }
}

/// Checks that a decoded body matches its resource's name.
fn named<B>(name: &str, read: B, own: impl FnOnce(&B) -> Option<Reference>) -> Result<B, String> {
    match own(&read) {
        Some(own) if *own == *name => Ok(read),
        _ => Err("the content is that of another name".to_owned()),
    }
}

fn secret(name: &str, body: &[u8]) -> Result<Secret, String> {
    let secret = cbor::read::<SecretBody>(body)?.read()?;
    let own = match &secret {
        Secret::Certificate(certificate) => names::certificate(certificate.origin()),
        Secret::Authorities(bundle) => names::authorities(bundle.origin()),
    };
    if *own == *name { Ok(secret) } else { Err("the content is that of another name".to_owned()) }
}

fn cluster(name: &str, body: &[u8]) -> Result<ClusterBody, String> {
    named(name, cbor::read(body)?, |cluster: &ClusterBody| Some(cluster.key.to_string().into()))
}

fn endpoints(name: &str, body: &[u8]) -> Result<Arc<Endpoints>, String> {
    named(name, cbor::read(body)?, |endpoints: &Arc<Endpoints>| Some(names::endpoints(&endpoints.key)))
}

fn rule(name: &str, body: &[u8]) -> Result<Arc<Rule>, String> {
    let (route, _) = names::route_of(name).ok_or("a rule's name ends in its number")?;
    named(name, unsupported::decode_rule(body)?, |rule: &Arc<Rule>| Some(names::rule(route, rule.id.index)))
}

fn listener(name: &str, body: &[u8]) -> Result<ListenerBody, String> {
    named(name, unsupported::decode_listener(body)?, |listener: &ListenerBody| {
        Some(names::full(&listener.id()).into())
    })
}

fn port(name: &str, body: &[u8]) -> Result<(BindAddress, PortBody), String> {
    let address = names::address_of(name).ok_or("a port's name is its address")?;
    Ok((address, cbor::read(body)?))
}
