//! A mock proxy that receives and acknowledges responses only when a test says so.
//!
//! It acts as either *engine*: Envoy, or the native proxy (Portcullis's own). A test makes it reject a resource version
//! by listing that version as *poisoned*.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::time::{Duration, Instant};

use envoy_types::pb::envoy::service::discovery::v3::{
    DeltaDiscoveryRequest, DeltaDiscoveryResponse, Resource as DiscoveryResource,
};
use envoy_types::pb::google::rpc::Status;

use super::{RejectedState, Session, SessionEvent};
use crate::received;
use crate::resource::{Engine, ResourceType};
use crate::server::version::VersionedSnapshot;

/// How the mock proxy replies to a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReplyMode {
    /// The proxy ACKs valid responses and NACKs poisoned resources as a real proxy would, by name where that proxy gives
    /// names (see `error_text`). Envoy then rejects the whole response; a native proxy accepts the rest.
    Named,
    /// The proxy's NACKs name no resource.
    Nameless,
    /// The proxy applies valid responses without an ACK. It still NACKs poisoned ones, and names no resource.
    Silent,
}

/// A mock proxy, together with the server's session for its stream.
pub(super) struct Client {
    engine: Engine,
    pub(super) session: Session,
    pub(super) now: Instant,
    pub(super) newest: VersionedSnapshot,
    /// The versions that the proxy has, by type and name.
    pub(super) accepted_versions: BTreeMap<(ResourceType, String), String>,
    /// The names that the proxy subscribes to.
    pub(super) names: BTreeMap<ResourceType, BTreeSet<String>>,
    pub(super) pending_events: Vec<SessionEvent>,
    /// The responses that the proxy has received and not yet processed.
    inbox: VecDeque<DeltaDiscoveryResponse>,
    /// The resource versions that the proxy rejects.
    poisoned: BTreeSet<String>,
}

impl Client {
    /// A mock Envoy, subscribed to all clusters and listeners. It rejects the `poisoned` resource versions.
    pub(super) fn new(poisoned: BTreeSet<String>) -> Client {
        Client::with_engine(Engine::Envoy, poisoned)
    }

    /// A mock proxy of either engine. A native one subscribes to everything.
    pub(super) fn with_engine(engine: Engine, poisoned: BTreeSet<String>) -> Client {
        let mut client = Client {
            engine,
            session: Session::new(engine, RejectedState::default()),
            now: Instant::now(),
            newest: VersionedSnapshot::default(),
            accepted_versions: BTreeMap::new(),
            names: BTreeMap::new(),
            pending_events: Vec::new(),
            inbox: VecDeque::new(),
            poisoned,
        };
        client.reconnect();
        client
    }

    /// Opens a new stream, on which the proxy reports its versions and subscriptions.
    pub(super) fn reconnect(&mut self) {
        self.open_stream();
        for kind in kinds(self.engine) {
            self.renew_subscription(kind);
        }
    }

    /// Opens a new stream, and sends no request yet.
    pub(super) fn open_stream(&mut self) {
        self.session = Session::new(self.engine, self.session.take_rejected());
        self.inbox.clear();
        self.session.publish(self.newest.clone());
    }

    /// Sends a stream's first request for a type, if the proxy subscribes to any resource of that type.
    pub(super) fn renew_subscription(&mut self, kind: ResourceType) {
        let mut versions = HashMap::new();
        for ((accepted_kind, name), version) in &self.accepted_versions {
            if *accepted_kind == kind {
                versions.insert(name.clone(), version.clone());
            }
        }

        let names: Vec<_> = self.names.get(&kind).into_iter().flatten().cloned().collect();
        if is_wildcard(kind) || !names.is_empty() {
            self.request(kind, |request| {
                request.initial_resource_versions = versions;
                request.resource_names_subscribe = names;
            });
        }
    }

    pub(super) fn publish(&mut self, versioned: VersionedSnapshot) {
        self.newest = versioned.clone();
        self.session.publish(versioned);
    }

    /// Subscribes to a name. The proxy forgets its version, like a real proxy that may have discarded the resource.
    pub(super) fn subscribe(&mut self, kind: ResourceType, name: &str) {
        self.names.entry(kind).or_default().insert(name.to_owned());
        self.accepted_versions.remove(&(kind, name.to_owned()));
        self.request(kind, |request| request.resource_names_subscribe.push(name.to_owned()));
    }

    pub(super) fn unsubscribe(&mut self, kind: ResourceType, name: &str) {
        if self.names.entry(kind).or_default().remove(name) {
            self.accepted_versions.remove(&(kind, name.to_owned()));
            self.request(kind, |request| request.resource_names_unsubscribe.push(name.to_owned()));
        }
    }

    /// Sends the session a request for a type, which `edit` fills in.
    pub(super) fn request(&mut self, kind: ResourceType, edit: impl FnOnce(&mut DeltaDiscoveryRequest)) {
        let mut request = DeltaDiscoveryRequest { type_url: kind.url().to_owned(), ..Default::default() };
        edit(&mut request);
        self.session.request(kind, &request, self.now).unwrap();
        self.pending_events.extend(self.session.take_pending_events());
    }

    /// Moves the session's next response, if any, into the inbox.
    pub(super) fn receive(&mut self) -> Option<&DeltaDiscoveryResponse> {
        let response = self.session.next(self.now);
        self.pending_events.extend(self.session.take_pending_events());
        self.inbox.push_back(response?);
        self.inbox.back()
    }

    /// Applies the oldest response in the inbox and replies. Returns `false` if the inbox is empty.
    pub(super) fn process(&mut self, mode: ReplyMode) -> bool {
        let Some(response) = self.inbox.pop_front() else { return false };
        let kind = ResourceType::of_url(&response.type_url).unwrap();
        let is_poisoned = |resource: &&DiscoveryResource| self.poisoned.contains(&resource.version);
        let rejected: Vec<_> =
            response.resources.iter().filter(is_poisoned).map(|resource| resource.name.clone()).collect();

        if rejected.is_empty() {
            self.apply(kind, &response);
            if mode != ReplyMode::Silent {
                self.request(kind, |request| request.response_nonce = response.nonce);
            }
            return true;
        }

        if self.engine == Engine::Native && mode == ReplyMode::Named {
            let mut rest = response.clone();
            rest.resources.retain(|resource| !is_poisoned(&resource));
            self.apply(kind, &rest);
        }

        let message = match mode {
            ReplyMode::Named => error_text(kind, &rejected),
            ReplyMode::Nameless | ReplyMode::Silent => "no".to_owned(),
        };
        self.request(kind, |request| {
            request.response_nonce = response.nonce;
            request.error_detail = Some(Status { message, ..Status::default() });
        });
        true
    }

    /// Accepts a response. Resources that the proxy does not subscribe to are ignored.
    fn apply(&mut self, kind: ResourceType, response: &DeltaDiscoveryResponse) {
        for name in &response.removed_resources {
            self.accepted_versions.remove(&(kind, name.clone()));
        }
        for resource in &response.resources {
            if is_wildcard(kind) || self.names.get(&kind).is_some_and(|names| names.contains(&resource.name))
            {
                self.accepted_versions.insert((kind, resource.name.clone()), resource.version.clone());
            }
        }
    }

    /// Runs until the session is idle, advancing the clock as needed.
    pub(super) fn run_until_idle(&mut self, mode: ReplyMode) {
        loop {
            while self.receive().is_some() || self.process(mode) {}
            match self.session.next_wakeup() {
                Some(wakeup) => self.now = wakeup.max(self.now) + Duration::from_millis(1),
                None => return,
            }
        }
    }

    /// The version that the proxy has of a resource.
    pub(super) fn version(&self, kind: ResourceType, name: &str) -> Option<&str> {
        self.accepted_versions.get(&(kind, name.to_owned())).map(String::as_str)
    }
}

/// The types of an engine.
pub(super) fn kinds(engine: Engine) -> Vec<ResourceType> {
    match engine {
        Engine::Envoy => ResourceType::ENVOY.to_vec(),
        Engine::Native => ResourceType::NATIVE.to_vec(),
    }
}

/// Whether the subscription to this type is a wildcard.
pub(super) fn is_wildcard(kind: ResourceType) -> bool {
    kind.engine() == Engine::Native || matches!(kind, ResourceType::Cluster | ResourceType::Listener)
}

/// The message with which a real proxy rejects these resources. Envoy names only clusters and listeners.
fn error_text(kind: ResourceType, names: &[String]) -> String {
    let errors: Vec<_> = names.iter().map(|name| format!("{name}: it is bad")).collect();
    match kind {
        ResourceType::Cluster => format!("Error adding/updating cluster(s) {}", errors.join(", ")),
        ResourceType::Listener => format!("Error adding/updating listener(s) {}\n", errors.join("\n")),
        native if native.engine() == Engine::Native => {
            let to_rejected_resource = |name: &String| received::RejectedResource {
                name: name.clone(),
                why: "it is bad".to_owned(),
            };
            received::nack_message(&names.iter().map(to_rejected_resource).collect::<Vec<_>>())
        }
        _ => "it is bad".to_owned(),
    }
}
