//! On the proxy: the decoded resources that the controller sent, by type and name.
//!
//! If an update of a resource cannot be decoded, the update is rejected and the earlier version stays in use. That
//! version is called *outdated*. The controller goes on to remove the resources that only the outdated version refers
//! to, and will not send them again. Waiting for them would block every new model. So while anything is outdated, the
//! store remembers the names of removed resources, and a lookup reports them as unusable instead of as not yet arrived.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

use portcullis_ads::{ReceivedResource, RejectedResource, ResourceType};
use portcullis_model::{BindAddress, Endpoints, Rule};

use crate::body::{ClusterBody, ListenerBody, PortBody, Reference, RouteBody, Secret, SecretBody};
use crate::{cbor, names, unsupported};

/// All received resources.
#[derive(Default)]
pub(super) struct ResourceStore {
    pub(super) ports: TypeStore<(BindAddress, PortBody)>,
    pub(super) listeners: TypeStore<ListenerBody>,
    pub(super) routes: TypeStore<RouteBody>,
    pub(super) rules: TypeStore<Arc<Rule>>,
    pub(super) clusters: TypeStore<ClusterBody>,
    pub(super) endpoints: TypeStore<Arc<Endpoints>>,
    pub(super) secrets: TypeStore<Secret>,
}

/// The received resources of one type.
pub(super) struct TypeStore<T> {
    /// Whether any response has arrived, even an empty one.
    received: bool,
    /// `None` for a resource that was rejected and has no earlier version.
    entries: BTreeMap<Reference, Option<T>>,
    /// Resources that stay in use because their next version was rejected. They may refer to removed resources.
    outdated: BTreeSet<Reference>,
    /// Resources that were removed while an outdated resource might refer to them. Lookups do not wait for these.
    removed_names: BTreeSet<Reference>,
}

/// Something that has not arrived yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum MissingResource {
    /// The first response of a type.
    Type(ResourceType),
    /// A resource that another one refers to.
    Resource(ResourceType, Reference),
    /// A rule of a route.
    Rule(Reference),
}

impl fmt::Display for MissingResource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MissingResource::Type(kind) => write!(f, "the first {}", kind.url()),
            MissingResource::Resource(kind, name) => write!(f, "{} {name}", kind.url()),
            MissingResource::Rule(route) => write!(f, "a rule of {route}"),
        }
    }
}

impl ResourceStore {
    /// Applies one response, and returns the resources that it rejects.
    pub(super) fn apply(
        &mut self,
        kind: ResourceType,
        changed: Vec<ReceivedResource>,
        removed: &[String],
    ) -> Vec<RejectedResource> {
        let was_outdated = self.is_partly_outdated();
        let rejected = match kind {
            ResourceType::NativeSecret => self.secrets.apply(changed, removed, was_outdated, decode_secret),
            ResourceType::NativeCluster => {
                self.clusters.apply(changed, removed, was_outdated, decode_cluster)
            }
            ResourceType::NativeEndpoints => {
                self.endpoints.apply(changed, removed, was_outdated, decode_endpoints)
            }
            ResourceType::NativeRule => self.rules.apply(changed, removed, was_outdated, decode_rule),
            ResourceType::NativeRoute => {
                self.routes.apply(changed, removed, was_outdated, |_, body| cbor::read(body))
            }
            ResourceType::NativeListener => {
                self.listeners.apply(changed, removed, was_outdated, decode_listener)
            }
            ResourceType::NativePort => self.ports.apply(changed, removed, was_outdated, decode_port),
            _ => {
                let why = || format!("this proxy does not use resources of type {}", kind.url());
                return changed
                    .into_iter()
                    .map(|resource| RejectedResource { name: resource.name, why: why() })
                    .collect();
            }
        };
        if was_outdated && !self.is_partly_outdated() {
            self.forget_removed();
        }
        rejected
    }

    /// Whether any resource stays in use although its next version was rejected.
    pub(super) fn is_partly_outdated(&self) -> bool {
        let ResourceStore { ports, listeners, routes, rules, clusters, endpoints, secrets } = self;
        !(ports.outdated.is_empty()
            && listeners.outdated.is_empty()
            && routes.outdated.is_empty()
            && rules.outdated.is_empty()
            && clusters.outdated.is_empty()
            && endpoints.outdated.is_empty()
            && secrets.outdated.is_empty())
    }

    /// Forgets removed resources, once nothing outdated can refer to them.
    fn forget_removed(&mut self) {
        let ResourceStore { ports, listeners, routes, rules, clusters, endpoints, secrets } = self;
        for removed_names in [
            &mut ports.removed_names,
            &mut listeners.removed_names,
            &mut routes.removed_names,
            &mut rules.removed_names,
            &mut clusters.removed_names,
            &mut endpoints.removed_names,
            &mut secrets.removed_names,
        ] {
            removed_names.clear();
        }
    }

    /// Fails with a type for which no response has arrived.
    pub(super) fn check_all_types_received(&self) -> Result<(), MissingResource> {
        let received = [
            (ResourceType::NativeSecret, self.secrets.received),
            (ResourceType::NativeCluster, self.clusters.received),
            (ResourceType::NativeEndpoints, self.endpoints.received),
            (ResourceType::NativeRule, self.rules.received),
            (ResourceType::NativeRoute, self.routes.received),
            (ResourceType::NativeListener, self.listeners.received),
            (ResourceType::NativePort, self.ports.received),
        ];
        match received.into_iter().find(|(_, received)| !received) {
            Some((kind, _)) => Err(MissingResource::Type(kind)),
            None => Ok(()),
        }
    }
}

impl<T> Default for TypeStore<T> {
    fn default() -> TypeStore<T> {
        TypeStore {
            received: false,
            entries: BTreeMap::new(),
            outdated: BTreeSet::new(),
            removed_names: BTreeSet::new(),
        }
    }
}

impl<T: PartialEq> TypeStore<T> {
    /// Applies one response, and returns the resources that `read` cannot decode. `is_any_outdated` says whether a
    /// resource of any type is outdated, and so may still refer to a removed one.
    fn apply(
        &mut self,
        changed: Vec<ReceivedResource>,
        removed: &[String],
        is_any_outdated: bool,
        read: fn(&str, &[u8]) -> Result<T, String>,
    ) -> Vec<RejectedResource> {
        self.received = true;
        for name in removed {
            self.outdated.remove(&**name);
            if let Some((name, _)) = self.entries.remove_entry(&**name)
                && is_any_outdated
            {
                self.removed_names.insert(name);
            }
        }
        changed.into_iter().filter_map(|received| self.decode_and_insert(received, read)).collect()
    }

    /// Stores a resource, or returns its rejection if `read` cannot decode it. An earlier version then stays in use.
    fn decode_and_insert(
        &mut self,
        received: ReceivedResource,
        read: fn(&str, &[u8]) -> Result<T, String>,
    ) -> Option<RejectedResource> {
        let ReceivedResource { name, body, .. } = received;
        let key: Reference = name.as_str().into();
        self.removed_names.remove(&key);
        let existing = self.entries.entry(Arc::clone(&key)).or_default();
        match read(&name, &body) {
            Ok(decoded) => {
                self.outdated.remove(&key);
                // An equal resource keeps its allocations, which the model shares.
                if existing.as_ref() != Some(&decoded) {
                    *existing = Some(decoded);
                }
                None
            }
            Err(why) => {
                if existing.is_some() {
                    self.outdated.insert(key);
                }
                Some(RejectedResource { name, why })
            }
        }
    }
}

impl<T> TypeStore<T> {
    /// The resource with this name, or an error if it has not arrived. `None` if it was rejected and has no earlier version,
    /// or if it is among `removed_names`. Any other removed resource counts as not arrived.
    pub(super) fn get(&self, kind: ResourceType, name: &str) -> Result<Option<&T>, MissingResource> {
        match self.entries.get(name) {
            Some(entry) => Ok(entry.as_ref()),
            None if self.removed_names.contains(name) => Ok(None),
            None => Err(MissingResource::Resource(kind, name.into())),
        }
    }

    /// All decoded resources, in name order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&Reference, &T)> {
        self.entries.iter().filter_map(|(name, entry)| Some((name, entry.as_ref()?)))
    }

    /// The entries whose names have this prefix, with `None` for rejected ones and for those in `removed_names`.
    pub(super) fn with_prefix<'k>(&'k self, prefix: &'k str) -> impl Iterator<Item = Option<&'k T>> {
        let from_prefix = (Bound::Included(prefix), Bound::Unbounded);
        let present = self.entries.range::<str, _>(from_prefix);
        let present =
            present.take_while(move |(name, _)| name.starts_with(prefix)).map(|(_, entry)| entry.as_ref());
        let removed_names =
            self.removed_names.range::<str, _>(from_prefix).take_while(move |name| name.starts_with(prefix));
        present.chain(removed_names.map(|_| None))
    }
}

/// Checks that a decoded body matches its resource's name.
fn check_name<B>(
    name: &str,
    decoded: B,
    expected_name: impl FnOnce(&B) -> Option<Reference>,
) -> Result<B, String> {
    match expected_name(&decoded) {
        Some(expected_name) if *expected_name == *name => Ok(decoded),
        _ => Err("the content does not match the resource name".to_owned()),
    }
}

fn decode_secret(name: &str, body: &[u8]) -> Result<Secret, String> {
    check_name(name, cbor::read::<SecretBody>(body)?.read()?, |secret: &Secret| Some(secret.name()))
}

fn decode_cluster(name: &str, body: &[u8]) -> Result<ClusterBody, String> {
    check_name(name, cbor::read(body)?, |cluster: &ClusterBody| Some(cluster.key.to_string().into()))
}

fn decode_endpoints(name: &str, body: &[u8]) -> Result<Arc<Endpoints>, String> {
    check_name(name, cbor::read(body)?, |endpoints: &Arc<Endpoints>| Some(names::endpoints(&endpoints.key)))
}

fn decode_rule(name: &str, body: &[u8]) -> Result<Arc<Rule>, String> {
    let (route, _) = names::route_of(name).ok_or("a rule's name must end in its index")?;
    check_name(name, unsupported::decode_rule(body)?, |rule: &Arc<Rule>| {
        Some(names::rule(route, rule.id.index))
    })
}

fn decode_listener(name: &str, body: &[u8]) -> Result<ListenerBody, String> {
    check_name(name, unsupported::decode_listener(body)?, |listener: &ListenerBody| {
        Some(names::listener_id(&listener.id()).into())
    })
}

fn decode_port(name: &str, body: &[u8]) -> Result<(BindAddress, PortBody), String> {
    let address = names::address_of(name).ok_or("a port's name must be its address")?;
    Ok((address, cbor::read(body)?))
}
