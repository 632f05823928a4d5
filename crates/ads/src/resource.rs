//! Encoded xDS resources, and snapshots: the complete set of resources that a proxy should have.
//!
//! There are two *engines*, or kinds of proxy: Envoy, and the *native proxy*, which is Portcullis's own. Each engine has
//! its own resource types.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use envoy_types::pb::google::protobuf::Any;
use portcullis_model::{ModuleCode, Origin};
use prost::{Message, Name};
use sha2::{Digest, Sha256};

use crate::features::ProxySupport;
use crate::recovery::{ListenerRecovery, RouteTableRecovery};
use crate::resource_map::ResourceMap;

/// How many bytes of a resource's SHA-256 digest make up its version: enough to rule out accidental collisions.
const VERSION_BYTES: usize = 12;

/// The kind of proxy on a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Engine {
    /// An Envoy.
    Envoy,
    /// A native proxy.
    Native,
}

/// The resource types of Envoy and of native proxies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ResourceType {
    /// `Secret`: certificates with their keys, and CAs.
    Secret,
    /// `Cluster`: how to connect to a backend.
    Cluster,
    /// `ClusterLoadAssignment`: a backend's endpoints.
    Endpoints,
    /// `Listener`: a bound address and its filter chains.
    Listener,
    /// `RouteConfiguration`: a route table.
    Routes,
    /// A certificate with its key, or one object's CA bundle.
    NativeSecret,
    /// How to connect to a backend.
    NativeCluster,
    /// A backend's endpoints.
    NativeEndpoints,
    /// A rule of a route.
    NativeRule,
    /// A route without its rules, and the listeners that it is attached to.
    NativeRoute,
    /// A listener without its routes.
    NativeListener,
    /// A bound address and its listeners.
    NativePort,
}

impl ResourceType {
    /// Envoy's types, in the order in which additions are sent: dependencies first ("make before break").
    pub const ENVOY: [ResourceType; 5] = [
        ResourceType::Secret,
        ResourceType::Cluster,
        ResourceType::Endpoints,
        ResourceType::Listener,
        ResourceType::Routes,
    ];

    /// The native proxy's types, in the order in which additions are sent: dependencies first.
    pub const NATIVE: [ResourceType; 7] = [
        ResourceType::NativeSecret,
        ResourceType::NativeCluster,
        ResourceType::NativeEndpoints,
        ResourceType::NativeRule,
        ResourceType::NativeRoute,
        ResourceType::NativeListener,
        ResourceType::NativePort,
    ];

    /// The type URL in discovery requests.
    #[must_use]
    pub const fn url(self) -> &'static str {
        match self {
            ResourceType::Secret => "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret",
            ResourceType::Cluster => "type.googleapis.com/envoy.config.cluster.v3.Cluster",
            ResourceType::Endpoints => "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment",
            ResourceType::Listener => "type.googleapis.com/envoy.config.listener.v3.Listener",
            ResourceType::Routes => "type.googleapis.com/envoy.config.route.v3.RouteConfiguration",
            ResourceType::NativeSecret => "type.portcullis.dev/v1.Secret",
            ResourceType::NativeCluster => "type.portcullis.dev/v1.Cluster",
            ResourceType::NativeEndpoints => "type.portcullis.dev/v1.Endpoints",
            ResourceType::NativeRule => "type.portcullis.dev/v1.Rule",
            ResourceType::NativeRoute => "type.portcullis.dev/v1.Route",
            ResourceType::NativeListener => "type.portcullis.dev/v1.Listener",
            ResourceType::NativePort => "type.portcullis.dev/v1.Port",
        }
    }

    /// The type with this URL.
    #[must_use]
    pub fn of_url(url: &str) -> Option<ResourceType> {
        let mut all = ResourceType::ENVOY.into_iter().chain(ResourceType::NATIVE);
        all.find(|kind| kind.url() == url)
    }

    /// The engine that uses this type.
    pub(crate) fn engine(self) -> Engine {
        if ResourceType::NATIVE.contains(&self) { Engine::Native } else { Engine::Envoy }
    }

    /// Whether this type holds endpoints, which are sent without waiting for any other resource.
    pub(crate) fn is_endpoints(self) -> bool {
        matches!(self, ResourceType::Endpoints | ResourceType::NativeEndpoints)
    }
}

/// A resource in its encoded form.
#[derive(Clone)]
pub struct Resource {
    /// The resource's name, unique within its type.
    pub name: Arc<str>,
    /// A digest of the content, so equal content has the same version in every process.
    pub version: Arc<str>,
    /// The content. A Secret's content holds key material.
    pub body: Any,
    /// The Kubernetes objects that the resource was generated from. A rejection is reported in their status.
    pub origins: Vec<Origin>,
    /// Whether an EnvoyPatchPolicy changed or added the resource. If Envoy rejects it, the patch is withdrawn.
    pub is_patched: bool,
    /// Rebuilds the resource without the routing rules that Envoy rejects. Set only for a route table.
    pub(crate) table: Option<Arc<dyn RouteTableRecovery>>,
    /// Rebuilds the resource after a NACK. Set only for an Envoy listener.
    pub(crate) listener: Option<Arc<dyn ListenerRecovery>>,
    /// Builds a simpler replacement for this resource, for a native proxy of an older release that lacks a filter or
    /// feature that the resource uses.
    downgrade: Option<PerProxy<Option<Arc<Resource>>>>,
    /// Tells whether a native proxy can decode the resource at all. `None` if every proxy can.
    is_decodable_by: Option<PerProxy<bool>>,
}

/// A value that depends on what a native proxy supports.
type PerProxy<T> = Arc<dyn Fn(ProxySupport) -> T + Send + Sync>;

impl PartialEq for Resource {
    /// Compares only the name, content and origins. The version and the means of rebuilding follow from the content.
    fn eq(&self, other: &Resource) -> bool {
        (&self.name, &self.body, &self.origins) == (&other.name, &other.body, &other.origins)
    }
}

impl Resource {
    /// Encodes a resource. The version is a digest of the encoding, so equal messages must encode to equal bytes. A hash
    /// map is encoded in random order, so `message` must have no hash map with more than one entry.
    #[must_use]
    pub fn new<M: Message + Name>(name: Arc<str>, message: &M, origins: Vec<Origin>) -> Resource {
        Resource::with_body(name, Any { type_url: M::type_url(), value: message.encode_to_vec() }, origins)
    }

    /// Wraps a body that is already encoded.
    #[must_use]
    pub fn encoded(kind: ResourceType, name: Arc<str>, value: Vec<u8>, origins: Vec<Origin>) -> Resource {
        Resource::with_body(name, Any { type_url: kind.url().to_owned(), value }, origins)
    }

    fn with_body(name: Arc<str>, body: Any, origins: Vec<Origin>) -> Resource {
        let digest = Sha256::digest(&body.value);
        let version: String = digest.iter().take(VERSION_BYTES).map(|byte| format!("{byte:02x}")).collect();
        Resource {
            name,
            version: version.into(),
            body,
            origins,
            is_patched: false,
            table: None,
            listener: None,
            downgrade: None,
            is_decodable_by: None,
        }
    }

    /// Lets the server rebuild this route table if Envoy rejects it.
    #[must_use]
    pub fn with_table_recovery(self, recovery: Arc<dyn RouteTableRecovery>) -> Resource {
        Resource { table: Some(recovery), ..self }
    }

    /// Lets the server rebuild this listener if Envoy rejects it.
    #[must_use]
    pub fn with_listener_recovery(self, recovery: Arc<dyn ListenerRecovery>) -> Resource {
        Resource { listener: Some(recovery), ..self }
    }

    /// Lets the server adapt this resource to each native proxy. `downgrade` returns the replacement for a proxy, or
    /// `None` if that proxy needs none.
    #[must_use]
    pub fn downgraded_by(
        self,
        downgrade: impl Fn(ProxySupport) -> Option<Arc<Resource>> + Send + Sync + 'static,
    ) -> Resource {
        Resource { downgrade: Some(Arc::new(downgrade)), ..self }
    }

    /// Makes the server send this resource only to the native proxies for which `is_decodable_by` returns `true`.
    #[must_use]
    pub fn sent_only_if(
        self,
        is_decodable_by: impl Fn(ProxySupport) -> bool + Send + Sync + 'static,
    ) -> Resource {
        Resource { is_decodable_by: Some(Arc::new(is_decodable_by)), ..self }
    }

    /// Whether the resource is sent to a native proxy with this support.
    #[must_use]
    pub fn is_sent_to(&self, proxy: ProxySupport) -> bool {
        self.is_decodable_by.as_ref().is_none_or(|is_decodable_by| is_decodable_by(proxy))
    }

    /// The resource as it is sent to a native proxy with this support: its downgrade if one is needed, or else itself.
    #[must_use]
    pub fn adapted_to(self: Arc<Resource>, proxy: ProxySupport) -> Arc<Resource> {
        self.downgrade.as_ref().and_then(|downgrade| downgrade(proxy)).unwrap_or(self)
    }

    /// What [`Resource::with_table_recovery`] attached, if it is a `T`.
    #[must_use]
    pub fn table_recovery<T: RouteTableRecovery>(&self) -> Option<Arc<T>> {
        let recovery: Arc<dyn std::any::Any + Send + Sync> = self.table.clone()?;
        recovery.downcast().ok()
    }

    /// What [`Resource::with_listener_recovery`] attached, if it is a `T`.
    #[must_use]
    pub fn listener_recovery<T: ListenerRecovery>(&self) -> Option<Arc<T>> {
        let recovery: Arc<dyn std::any::Any + Send + Sync> = self.listener.clone()?;
        recovery.downcast().ok()
    }
}

impl fmt::Debug for Resource {
    /// Omits the content, which may hold keys.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.name, self.version)
    }
}

/// The code of Wasm and dynamic modules, by digest.
pub type ModuleMap = BTreeMap<Arc<str>, ModuleCode>;

/// The complete configuration of a proxy. Successive snapshots share the allocations of unchanged resources.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Snapshot {
    resources: BTreeMap<ResourceType, Arc<ResourceMap>>,
    /// The modules that the resources refer to, which proxies fetch from the server.
    modules: ModuleMap,
}

impl Snapshot {
    /// The resources of a type.
    pub fn of(&self, kind: ResourceType) -> impl Iterator<Item = &Arc<Resource>> {
        self.resources.get(&kind).into_iter().flat_map(|resources| resources.values())
    }

    /// A resource by its name.
    #[must_use]
    pub fn get(&self, kind: ResourceType, name: &str) -> Option<&Arc<Resource>> {
        self.resources.get(&kind)?.get(name)
    }

    /// The resources of a type, by name.
    #[must_use]
    pub fn all(&self, kind: ResourceType) -> Option<&Arc<ResourceMap>> {
        self.resources.get(&kind)
    }

    /// A module by its digest.
    #[must_use]
    pub fn module(&self, sha256: &str) -> Option<&ModuleCode> {
        self.modules.get(sha256)
    }

    /// Replaces the modules.
    pub fn put_modules(&mut self, modules: ModuleMap) {
        self.modules = modules;
    }

    /// Replaces the resources of a type.
    pub fn replace(&mut self, kind: ResourceType, resources: Arc<ResourceMap>) {
        self.resources.insert(kind, resources);
    }

    #[doc(hidden)]
    #[deprecated(note = "use `replace`")]
    pub fn put(&mut self, kind: ResourceType, resources: Arc<BTreeMap<Arc<str>, Arc<Resource>>>) {
        self.replace(kind, Arc::new(Arc::unwrap_or_clone(resources).into()));
    }

    /// Inserts or replaces one resource. The rest stays shared with the snapshot's clones.
    pub fn insert(&mut self, kind: ResourceType, resource: Arc<Resource>) {
        Arc::make_mut(self.resources.entry(kind).or_default()).insert(Arc::clone(&resource.name), resource);
    }

    /// Removes one resource, if it exists.
    pub fn remove(&mut self, kind: ResourceType, name: &str) {
        if let Some(resources) = self.resources.get_mut(&kind) {
            Arc::make_mut(resources).remove(name);
        }
    }

    /// Replaces the resources of a type. An unchanged resource keeps its existing `Arc`, and so does the whole map if no
    /// resource changed.
    pub fn renew(&mut self, kind: ResourceType, resources: impl IntoIterator<Item = Arc<Resource>>) {
        let mut renewed: BTreeMap<_, _> =
            resources.into_iter().map(|resource| (Arc::clone(&resource.name), resource)).collect();

        let is_unchanged = match self.resources.get(&kind) {
            Some(previous) => {
                let reused = reuse_unchanged(&mut renewed, previous);
                reused == renewed.len() && reused == previous.len()
            }
            None => false,
        };
        if !is_unchanged {
            self.replace(kind, Arc::new(renewed.into()));
        }
    }

    /// Whether the snapshot was built for another engine: it has some resource types, and none of them is `engine`'s.
    pub(crate) fn is_for_other_engine(&self, engine: Engine) -> bool {
        !self.resources.is_empty() && self.resources.keys().all(|kind| kind.engine() != engine)
    }
}

/// Where `previous` has a resource of the same name and version, puts that resource's `Arc` into `resources`. Returns
/// how many `Arc`s were reused.
fn reuse_unchanged(resources: &mut BTreeMap<Arc<str>, Arc<Resource>>, previous: &ResourceMap) -> usize {
    let mut reused = 0;

    // Both maps are in name order, so one pass over each finds the pairs.
    let mut previous_entries = previous.iter().peekable();
    for (name, resource) in resources {
        // Skips the previous resources that sort before this name.
        while previous_entries.next_if(|(old_name, _)| *old_name < name).is_some() {}

        let unchanged =
            previous_entries.next_if(|(old_name, old)| *old_name == name && old.version == resource.version);
        if let Some((_, old)) = unchanged {
            *resource = Arc::clone(old);
            reused += 1;
        }
    }
    reused
}
