//! An in-memory API server: discovery, lists, watches and reads, with fault injection.

use bytes::Bytes;
use futures::StreamExt;
use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};
use http::{Request, Response, StatusCode};
use http_body::Frame;
use http_body_util::StreamBody;
use http_body_util::combinators::BoxBody;
use kube::Client;
use kube::client::Body;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

/// The API server. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct FakeApiServer(Arc<Mutex<State>>);

/// Its objects and injected faults.
#[derive(Default)]
pub(crate) struct State {
    revision: u64,
    /// Group and plural, and the versions that are served.
    served: BTreeMap<(String, String), Vec<String>>,
    /// By group and plural, then namespace and name.
    objects: BTreeMap<(String, String), BTreeMap<(String, String), Value>>,
    /// Every event so far: its revision, group and plural, type (such as `ADDED`) and object.
    history: Vec<(u64, (String, String), &'static str, Value)>,
    watches: Vec<Watch>,
    /// Every request but watches, as method and path.
    pub(crate) requests: Vec<String>,
    /// The number of probes of the connection.
    pub(crate) probes: usize,
    /// The number of watch requests.
    pub(crate) watch_requests: usize,
    /// Plurals whose conversion webhook is broken.
    pub(crate) unconvertible: BTreeSet<String>,
    /// The paths of all watch requests.
    pub(crate) watched_paths: BTreeSet<String>,
    /// Plurals whose watch events are withheld.
    pub(crate) paused_watches: BTreeSet<String>,
    /// Plurals and paths for which access is denied.
    pub(crate) forbidden: BTreeSet<String>,
    /// Paths whose responses are delayed by a second, and show the state at the time of the request.
    pub(crate) slow: BTreeSet<String>,
    /// The delay of every other response.
    pub(crate) latency: Duration,
    /// Whether access is denied to every watch.
    pub(crate) are_watches_forbidden: bool,
    /// Paths that respond with 503.
    pub(crate) unavailable: BTreeSet<String>,
    /// Plurals that discovery leaves out.
    pub(crate) undiscovered: BTreeSet<String>,
    /// Plurals whose endpoints respond with 404, although they are installed.
    pub(crate) unloaded: BTreeSet<String>,
    /// The status of `/readyz`, if it is not 200.
    pub(crate) readyz_error: Option<u16>,
    /// Whether connections are refused.
    pub(crate) is_down: bool,
    /// Whether only paginated lists are supported.
    pub(crate) has_no_streamed_lists: bool,
    /// The status with which streaming lists fail, and whether it comes as an event instead of a response.
    pub(crate) streamed_list_error: Option<(u16, bool)>,
    /// The revision up to which history is compacted.
    compacted: u64,
}

pub(crate) struct Backup {
    revision: u64,
    objects: BTreeMap<(String, String), BTreeMap<(String, String), Value>>,
}

struct Watch {
    resource: (String, String),
    namespace: Option<String>,
    is_metadata_only: bool,
    /// The revision up to which events have been sent.
    sent_to: u64,
    events: UnboundedSender<Value>,
}

/// The group of an `apiVersion`, such as `gateway.networking.k8s.io`. Empty for `v1`.
fn group_of(api_version: &str) -> String {
    api_version.split_once('/').map_or_else(String::new, |(group, _)| group.to_owned())
}

fn plural_of(kind: &str) -> String {
    let lower = kind.to_lowercase();
    match lower.strip_suffix('y') {
        Some(stem) if !lower.ends_with("ay") => format!("{stem}ies"),
        _ if lower.ends_with('s') => format!("{lower}es"),
        _ => format!("{lower}s"),
    }
}

fn resource_of(object: &Value) -> (String, String) {
    let text = |field: &str| object[field].as_str().unwrap_or_default();
    (group_of(text("apiVersion")), plural_of(text("kind")))
}

fn name_of(object: &Value) -> (String, String) {
    let text = |field: &str| object["metadata"][field].as_str().unwrap_or_default().to_owned();
    (text("namespace"), text("name"))
}

fn is_in(object: &Value, namespace: Option<&str>) -> bool {
    namespace.is_none_or(|namespace| object["metadata"]["namespace"] == namespace)
}

impl FakeApiServer {
    /// An API server with the built-in kinds and the Gateway API's standard-channel versions.
    pub(crate) fn new() -> Self {
        let fake = Self::default();
        for (group, plural) in [
            ("", "services"),
            ("", "secrets"),
            ("", "configmaps"),
            ("", "namespaces"),
            ("discovery.k8s.io", "endpointslices"),
            ("apiextensions.k8s.io", "customresourcedefinitions"),
        ] {
            fake.serve(group, plural, &["v1"]);
        }
        for plural in ["gatewayclasses", "gateways", "httproutes"] {
            fake.serve("gateway.networking.k8s.io", plural, &["v1", "v1beta1"]);
        }
        fake.serve("gateway.networking.k8s.io", "referencegrants", &["v1beta1"]);
        fake
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    /// Serves a kind in these versions, or stops serving it if there are none, and updates its CRD.
    pub(crate) fn serve(&self, group: &str, plural: &str, versions: &[&str]) {
        let resource = (group.to_owned(), plural.to_owned());
        let mut state = self.state();
        if versions.is_empty() {
            state.served.remove(&resource);
            state.objects.remove(&resource);
        } else {
            state
                .served
                .insert(resource.clone(), versions.iter().map(|&version| version.to_owned()).collect());
        }
        state.watches.retain(|watch| watch.resource != resource);
        drop(state);
        if group.starts_with("gateway.") || group.starts_with("inference.") {
            let versions = Vec::from_iter(versions.iter().map(|name| json!({"name": name, "served": true})));
            self.put(json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
                "metadata": {"name": format!("{plural}.{group}")}, "spec": {"versions": versions}}));
        }
    }

    /// Creates or replaces an object.
    pub(crate) fn put(&self, mut object: Value) {
        let mut state = self.state();
        state.revision += 1;
        let revision = state.revision;
        let (resource, name) = (resource_of(&object), name_of(&object));
        object["metadata"]["resourceVersion"] = revision.to_string().into();
        object["metadata"]["uid"] = format!("{}/{}", name.0, name.1).into();
        let objects = state.objects.entry(resource.clone()).or_default();
        let old = objects.insert(name, object.clone());
        let event = if old.is_some() { "MODIFIED" } else { "ADDED" };
        state.history.push((revision, resource, event, object));
        state.notify_watches();
    }

    /// Deletes an object.
    pub(crate) fn delete(&self, object: &Value) {
        let mut state = self.state();
        state.revision += 1;
        let revision = state.revision;
        let resource = resource_of(object);
        let objects = state.objects.entry(resource.clone()).or_default();
        let mut old = objects.remove(&name_of(object)).expect("the object exists");
        old["metadata"]["resourceVersion"] = revision.to_string().into();
        state.history.push((revision, resource, "DELETED", old));
        state.notify_watches();
    }

    /// Resumes the watch events of a kind.
    pub(crate) fn resume_watch(&self, plural: &str) {
        let mut state = self.state();
        state.paused_watches.remove(plural);
        state.notify_watches();
    }

    /// Takes the server down, which closes every watch, or brings it back up.
    pub(crate) fn set_down(&self, is_down: bool) {
        let mut state = self.state();
        state.is_down = is_down;
        if is_down {
            state.watches.clear();
        }
    }

    /// Ends the watches of a kind without an error, as the API server does after their timeout.
    pub(crate) fn end_watches(&self, plural: &str) {
        self.state().watches.retain(|watch| watch.resource.1 != plural);
    }

    /// A backup of etcd.
    pub(crate) fn backup(&self) -> Backup {
        let state = self.state();
        Backup { revision: state.revision, objects: state.objects.clone() }
    }

    /// Restores a backup, and ends every watch. Like the real one, the server accepts watches from later revisions.
    pub(crate) fn restore(&self, backup: Backup) {
        let mut state = self.state();
        state.history.retain(|(revision, ..)| *revision <= backup.revision);
        state.revision = backup.revision;
        state.objects = backup.objects;
        state.watches.clear();
    }

    /// Sends every watch of a kind something that is no event.
    pub(crate) fn send_garbage(&self, plural: &str) {
        for watch in self.state().watches.iter().filter(|watch| watch.resource.1 == plural) {
            let _ = watch.events.unbounded_send(json!("garbage"));
        }
    }

    /// Compacts the history, so that watches from an earlier revision get 410.
    pub(crate) fn compact(&self) {
        let mut state = self.state();
        state.compacted = state.revision;
    }

    pub(crate) fn client(&self) -> Client {
        let fake = self.clone();
        let service = tower::service_fn(move |request: Request<Body>| {
            let is_slow = fake.state().slow.contains(request.uri().path());
            let delay = if is_slow { Duration::from_secs(1) } else { fake.state().latency };
            let response = fake.state().respond(&request);
            async move {
                if !delay.is_zero() {
                    tokio::time::sleep(delay).await;
                }
                response.ok_or("connection refused")
            }
        });
        Client::new(service, "default")
    }
}

type FakeResponse = Response<BoxBody<Bytes, Infallible>>;

fn json_response(status: StatusCode, body: &Value) -> FakeResponse {
    let frame = Frame::data(Bytes::from(body.to_string()));
    let body = StreamBody::new(futures::stream::once(async move { Ok(frame) }));
    Response::builder().status(status).body(BoxBody::new(body)).unwrap()
}

fn status(code: u16, reason: &str, message: &str) -> Value {
    json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": code, "reason": reason,
        "message": message})
}

fn error_response(code: u16, reason: &str, message: &str) -> FakeResponse {
    json_response(StatusCode::from_u16(code).unwrap(), &status(code, reason, message))
}

/// A parsed request path.
struct Target<'a> {
    resource: (String, String),
    version: &'a str,
    namespace: Option<&'a str>,
    name: Option<&'a str>,
}

impl<'a> Target<'a> {
    fn read(path: &'a str) -> Self {
        let parts: Vec<&str> = path.trim_start_matches('/').split('/').collect();
        let (group, version, rest) = match parts.as_slice() {
            ["api", version, rest @ ..] => ("", *version, rest),
            ["apis", group, version, rest @ ..] => (*group, *version, rest),
            _ => panic!("unexpected path {path}"),
        };
        let (namespace, rest) = match rest {
            ["namespaces", namespace, rest @ ..] if !rest.is_empty() => (Some(*namespace), rest),
            _ => (None, rest),
        };
        Self {
            resource: (group.to_owned(), rest[0].to_owned()),
            version,
            namespace,
            name: rest.get(1).copied(),
        }
    }
}

impl State {
    /// Returns `None` if the connection is refused.
    fn respond(&mut self, request: &Request<Body>) -> Option<FakeResponse> {
        if self.is_down {
            return None;
        }
        let path = request.uri().path();
        let query: BTreeMap<String, String> =
            form_urlencoded::parse(request.uri().query().unwrap_or_default().as_bytes())
                .into_owned()
                .collect();
        let accept =
            request.headers().get("accept").and_then(|value| value.to_str().ok()).unwrap_or_default();
        if path == "/apis" {
            return Some(json_response(StatusCode::OK, &self.discovery()));
        }
        if path == "/livez" {
            self.probes += 1;
            return Some(json_response(StatusCode::OK, &json!("ok")));
        }
        if path == "/readyz" {
            let ready = || json_response(StatusCode::OK, &json!("ok"));
            return Some(self.readyz_error.map_or_else(ready, |code| error_response(code, "", "failed")));
        }
        let target = Target::read(path);
        let versions =
            self.served.get(&target.resource).filter(|_| !self.unloaded.contains(&target.resource.1));
        if !versions.is_some_and(|versions| versions.iter().any(|version| version == target.version)) {
            return Some(error_response(404, "NotFound", "the server could not find the requested resource"));
        }
        if self.forbidden.contains(&target.resource.1) || self.forbidden.contains(path) {
            let message = format!("{} is forbidden: User \"portcullis\" cannot list it", target.resource.1);
            return Some(error_response(403, "Forbidden", &message));
        }
        if self.unavailable.contains(path) {
            return Some(error_response(503, "ServiceUnavailable", "unavailable"));
        }
        let is_metadata_only = accept.contains("as=PartialObjectMetadata");
        let is_watch = query.get("watch").is_some_and(|watch| watch == "true");
        if self.unconvertible.contains(&target.resource.1) {
            if is_watch {
                return Some(error_response(429, "TooManyRequests", "storage is (re)initializing"));
            }
            return Some(error_response(500, "", "conversion webhook failed"));
        }
        if is_watch {
            self.watch_requests += 1;
            self.watched_paths.insert(path.to_owned());
            return Some(self.watch(&target, &query, is_metadata_only));
        }
        self.requests.push(path.to_owned());
        Some(match target.name {
            Some(name) => self.get(&target, name),
            None => self.list(&target, &query, is_metadata_only),
        })
    }

    fn get(&self, target: &Target<'_>, name: &str) -> FakeResponse {
        let key = (target.namespace.unwrap_or_default().to_owned(), name.to_owned());
        match self.objects.get(&target.resource).and_then(|objects| objects.get(&key)) {
            Some(object) => json_response(StatusCode::OK, object),
            None => {
                let mut not_found = status(404, "NotFound", "not found");
                not_found["details"] = json!({"name": name});
                json_response(StatusCode::NOT_FOUND, &not_found)
            }
        }
    }

    fn list(
        &self,
        target: &Target<'_>,
        query: &BTreeMap<String, String>,
        is_metadata_only: bool,
    ) -> FakeResponse {
        let selector = query.get("labelSelector");
        let named = query.get("fieldSelector").and_then(|fields| fields.strip_prefix("metadata.name="));
        let all = self.objects.get(&target.resource).into_iter().flatten();
        let all = all.filter(|((_, name), _)| named.is_none_or(|named| named == name));
        let within =
            all.filter(|((namespace, _), _)| target.namespace.is_none_or(|expected| expected == namespace));
        let selected = within.filter(|(_, object)| {
            selector
                .and_then(|selector| selector.split_once('='))
                .is_none_or(|(label, value)| object["metadata"]["labels"][label].as_str() == Some(value))
        });
        let items: Vec<Value> = selected.map(|(_, object)| render(object, is_metadata_only)).collect();
        let metadata = json!({"resourceVersion": self.revision.to_string()});
        json_response(
            StatusCode::OK,
            &json!({"kind": "List", "apiVersion": "v1", "metadata": metadata, "items": items}),
        )
    }

    fn watch(
        &mut self,
        target: &Target<'_>,
        query: &BTreeMap<String, String>,
        is_metadata_only: bool,
    ) -> FakeResponse {
        if self.are_watches_forbidden {
            return error_response(403, "Forbidden", "cannot watch");
        }
        let is_streamed_list = query.get("sendInitialEvents").is_some_and(|send| send == "true");
        if is_streamed_list && self.has_no_streamed_lists {
            return error_response(422, "Invalid", "sendInitialEvents is forbidden");
        }
        let since: u64 =
            query.get("resourceVersion").and_then(|since| since.parse().ok()).unwrap_or_default();
        let (events, receiver) = unbounded();
        if let Some((code, is_event)) = self.streamed_list_error.filter(|_| is_streamed_list) {
            let message = "the storage feature RequestWatchProgress is disabled";
            events.unbounded_send(json!({"type": "ERROR", "object": status(code, "", message)})).unwrap();
            return if is_event { stream(receiver) } else { error_response(code, "", message) };
        }
        if is_streamed_list {
            let all = self.objects.get(&target.resource).into_iter().flat_map(BTreeMap::values);
            for object in all.filter(|object| is_in(object, target.namespace)) {
                let event = json!({"type": "ADDED", "object": render(object, is_metadata_only)});
                events.unbounded_send(event).unwrap();
            }
            let bookmark = json!({"type": "BOOKMARK", "object": {"kind": "X", "apiVersion": "v1", "metadata": {
                "resourceVersion": self.revision.to_string(),
                "annotations": {"k8s.io/initial-events-end": "true"}}}});
            events.unbounded_send(bookmark).unwrap();
        } else if since < self.compacted {
            let gone = status(410, "Expired", "too old resource version");
            events.unbounded_send(json!({"type": "ERROR", "object": gone})).unwrap();
            return stream(receiver);
        }
        let sent_to = if is_streamed_list { self.revision } else { since };
        let namespace = target.namespace.map(str::to_owned);
        self.watches.push(Watch {
            resource: target.resource.clone(),
            namespace,
            is_metadata_only,
            sent_to,
            events,
        });
        self.notify_watches();
        stream(receiver)
    }

    /// Sends each watch its pending events.
    fn notify_watches(&mut self) {
        for watch in &mut self.watches {
            if self.paused_watches.contains(&watch.resource.1) {
                continue;
            }
            for (revision, resource, event, object) in &self.history {
                if *revision > watch.sent_to
                    && *resource == watch.resource
                    && is_in(object, watch.namespace.as_deref())
                {
                    let event = json!({"type": event, "object": render(object, watch.is_metadata_only)});
                    let _ = watch.events.unbounded_send(event);
                }
            }
            watch.sent_to = watch.sent_to.max(self.revision);
        }
    }

    fn discovery(&self) -> Value {
        let mut groups: BTreeMap<&str, BTreeMap<&str, Vec<Value>>> = BTreeMap::new();
        for ((group, plural), versions) in
            self.served.iter().filter(|((_, plural), _)| !self.undiscovered.contains(plural))
        {
            for version in versions {
                let resources = groups.entry(group).or_default().entry(version).or_default();
                resources.push(json!({"resource": plural}));
            }
        }
        let items = groups.into_iter().map(|(group, versions)| {
            let versions = versions.into_iter();
            let versions: Vec<Value> = versions
                .map(|(version, resources)| json!({"version": version, "resources": resources}))
                .collect();
            json!({"metadata": {"name": group}, "versions": versions})
        });
        json!({"kind": "APIGroupDiscoveryList", "items": items.collect::<Vec<_>>()})
    }
}

fn render(object: &Value, is_metadata_only: bool) -> Value {
    if is_metadata_only {
        let metadata = &object["metadata"];
        json!({"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": metadata})
    } else {
        object.clone()
    }
}

fn stream(events: UnboundedReceiver<Value>) -> FakeResponse {
    let lines = events.map(|event| Ok(Frame::data(Bytes::from(format!("{event}\n")))));
    Response::new(BoxBody::new(StreamBody::new(lines)))
}
