//! The Kubernetes side of the controller. It watches the cluster's objects and passes them to the store, our in-memory
//! copy of the configuration. It also writes statuses and generated objects back to the cluster.
//!
//! Nothing here interprets an object. A watched object is validated, defaulted and decoded by `portcullis-api`, exactly as
//! a manifest from a file is.
//!
//! # Reading, in this order
//!
//! - [`connect()`]: the client, which paces requests.
//! - [`ClusterWatcher`] and [`Batch`]: a consistent, ordered stream of changes.
//! - `cache`: when a change is delivered to the store.
//! - `watch`, `discovery` and `reads`: the API requests.
//! - `collection` and `decoding`: their responses, object by object.
//! - [`Freshness`]: whether the watches are up to date.
//! - `outages`: which failures are logged.
//! - [`NamespaceScope`]: which namespaces are read.
//!
//! # Writing
//!
//! - `statuses`: merging our status with other controllers'.
//! - [`StatusWriter`]: when a status is written.
//! - [`addresses`]: Gateway addresses.
//! - [`ServiceWriter`] and [`XBackendServiceWriter`]: a Service for each Gateway and each XBackend.
//! - [`FleetWriter`]: the objects for *fleets*, the proxies that run in pods outside this process.
//! - [`ClassFinalizer`]: keeps a GatewayClass while it has Gateways.
//! - [`LeaderElection`]: which controller writes.
//! - `contention`: writes that another controller keeps undoing.
//! - `deletions`: the live reads that precede every deletion.
//! - `adoption`: objects that were restored without their owner.
//!
//! # Other parts
//!
//! - [`zone_of()`]: a node's zone.
//! - [`ManagedSecret`]: a Secret shared by the controllers.
//! - `mesh`: the mesh's pods and its XMesh.
#![forbid(unsafe_code)]

pub mod addresses;
mod adoption;
mod applied;
mod backoff;
mod batch;
mod cache;
mod collection;
mod connect;
mod contention;
mod decoding;
mod deletions;
mod deprecated;
mod discovery;
mod events;
mod finalizers;
mod fleets;
mod freshness;
mod kinds;
mod leases;
mod limits;
#[cfg(test)]
mod manifests;
mod mesh;
mod message;
#[cfg(test)]
mod mock;
mod node;
mod outages;
mod packed;
mod raw;
mod reads;
mod requests;
mod resource_version;
mod scope;
mod secrets;
mod services;
mod statuses;
mod watch;
mod watcher;
mod write_attempts;
mod write_tasks;
mod writer;

pub use batch::{Batch, Observation, ObservedObject, ProblemSubject, ReadProblem};
pub use cache::CHANGE_WAITS;
pub use connect::{ConnectError, ConnectOptions, connect};
pub use decoding::UNDECODABLE_OBJECT;
#[doc(hidden)]
pub use decoding::{
    DecodeError, DecodedEvent, DecodedList, DecodedObject, MalformedResponse, decode_event, decode_list,
    decode_object,
};
pub use deprecated::*;
pub use events::EventWriter;
pub use finalizers::ClassFinalizer;
pub use fleets::{
    DesiredFleet, EffectiveEnvoyProxy, FleetInputs, FleetOptions, FleetPlan, FleetPod, FleetPods,
    FleetServiceTracker, FleetStatus, FleetWriter, PodLocation, PodLocations, SecretEvent,
};
#[doc(hidden)]
pub use fleets::{FleetObservation, StalledRollouts};
pub use freshness::{ClusterView, Freshness};
pub use kube::Client;
pub use leases::{Candidate, ElectionOptions, LeaderElection};
pub use mesh::{
    ClientPod, ClientPods, MeshDescription, MeshProxyResponse, maintain_xmesh, read_mesh_proxies,
    watch_client_pods,
};
pub use node::zone_of;
pub use packed::PackedJson;
pub use requests::read_config_map;
pub use scope::{InvalidNamespaceSelector, NamespaceScope, NamespaceSelector};
pub use secrets::{ManagedSecret, ObservedSecret};
pub use services::{ClusterIpTracker, ServiceInputs, ServiceWriter, XBackendServiceWriter};
pub use watcher::{ClusterWatcher, WatchOptions};
pub use writer::{FIELD_MANAGER, StatusWriter, WriteCounts};
