//! A mock API server: objects by path, with resource versions, conflicts and a request log.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use http::{Method, Request, Response};
use http_body_util::BodyExt;
use kube::Client;
use kube::client::Body;
use portcullis_api::{Kind, ObjectKey};
use serde_json::{Value, json};

type Edit = Box<dyn FnOnce(&mut Value) + Send>;

/// The mock API server. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct Cluster {
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// The stored objects, by path.
    objects: BTreeMap<String, Value>,
    /// The last resource version.
    version: u64,
    log: Vec<String>,
    /// Concurrent edits, each applied just before the next write.
    interference: VecDeque<(String, Edit)>,
    /// The fields that are dropped from every `status` that is written, as if the CRD's schema lacked them.
    pruned: Vec<&'static str>,
    /// The HTTP statuses with which the next requests fail.
    failures: VecDeque<u16>,
    latency: Duration,
    /// Whether requests hang without a response.
    hang: bool,
}

impl Cluster {
    pub(crate) fn client(&self) -> Client {
        let cluster = self.clone();
        let service = tower::service_fn(move |request: Request<Body>| {
            let cluster = cluster.clone();
            async move { cluster.respond(request).await }
        });
        Client::new(service, "default")
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Stores an object, as a user would.
    pub(crate) fn put(&self, path: &str, mut object: Value) {
        let mut state = self.lock();
        object["metadata"]["uid"] = format!("uid-{}", state.version).into();
        state.store(path, object);
    }

    /// Stores an object as it is, with its uid, at the path of its `apiVersion`, kind and name.
    pub(crate) fn restore(&self, object: &Value) {
        let text = |pointer| object.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
        let (group, version) = text("/apiVersion").rsplit_once('/').unwrap_or(("", "v1"));
        let kind = Kind::of(group, text("/kind")).unwrap();
        let key = ObjectKey::new(kind, text("/metadata/namespace"), text("/metadata/name"));
        self.lock().store(&crate::requests::path(&key, version), object.clone());
    }

    /// The objects whose path has this prefix.
    pub(crate) fn with_prefix(&self, prefix: &str) -> Vec<Value> {
        let state = self.lock();
        let with_prefix = state.objects.iter().filter(|(path, _)| path.starts_with(prefix));
        with_prefix.map(|(_, object)| object.clone()).collect()
    }

    /// Edits an object, as another client would.
    pub(crate) fn change(&self, path: &str, edit: impl FnOnce(&mut Value)) {
        let mut state = self.lock();
        if let Some(mut object) = state.objects.get(path).cloned() {
            edit(&mut object);
            state.store(path, object);
        }
    }

    pub(crate) fn remove(&self, path: &str) {
        self.lock().objects.remove(path);
    }

    pub(crate) fn object(&self, path: &str) -> Option<Value> {
        self.lock().objects.get(path).cloned()
    }

    /// The writes so far, as `METHOD path`.
    pub(crate) fn writes(&self) -> Vec<String> {
        self.lock().log.iter().filter(|line| !line.starts_with("GET")).cloned().collect()
    }

    pub(crate) fn requests(&self) -> Vec<String> {
        self.lock().log.clone()
    }

    /// Changes an object right before the next write reaches it.
    pub(crate) fn interfere(&self, path: &str, edit: impl FnOnce(&mut Value) + Send + 'static) {
        self.lock().interference.push_back((path.to_owned(), Box::new(edit)));
    }

    /// Drops a field from every status that is written, as an older CRD would.
    pub(crate) fn prune(&self, field: &'static str) {
        self.lock().pruned.push(field);
    }

    /// Fails the next requests with these HTTP statuses, one each.
    pub(crate) fn fail_with(&self, codes: &[u16]) {
        self.lock().failures.extend(codes);
    }

    /// Sets the latency of every response.
    pub(crate) fn latency(&self, latency: Duration) {
        self.lock().latency = latency;
    }

    /// Sets whether requests hang without a response.
    pub(crate) fn hang(&self, hang: bool) {
        self.lock().hang = hang;
    }

    async fn respond(&self, request: Request<Body>) -> Result<Response<Body>, tower::BoxError> {
        let (parts, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();

        let latency = self.lock().latency;
        let hang = self.lock().hang;
        if hang {
            std::future::pending::<()>().await;
        }
        tokio::time::sleep(latency).await;

        let (code, response) = self.lock().handle(&parts.method, &parts.uri, &body);
        let response = match code {
            200 | 201 => response,
            code => json!({
                "kind": "Status", "status": "Failure", "code": code, "message": "refused", "details": response,
            }),
        };
        Ok(Response::builder().status(code).body(Body::from(response.to_string().into_bytes()))?)
    }
}

impl State {
    /// Stores an object with a new resource version, and returns it as stored.
    fn store(&mut self, path: &str, mut object: Value) -> Value {
        self.version += 1;
        object["metadata"]["resourceVersion"] = self.version.to_string().into();
        self.objects.insert(path.to_owned(), object.clone());
        object
    }

    /// Handles a request. Returns the HTTP status, and the object or the `details` of the failure.
    fn handle(&mut self, method: &Method, uri: &http::Uri, body: &Value) -> (u16, Value) {
        self.log.push(format!("{method} {uri}"));
        if let Some(code) = self.failures.pop_front() {
            return (code, Value::Null);
        }

        let path = uri.path();
        match *method {
            Method::GET => self.get(path),
            Method::POST => {
                let path = format!("{path}/{}", body["metadata"]["name"].as_str().unwrap_or_default());
                if self.objects.contains_key(&path) {
                    return (409, Value::Null);
                }
                let mut object = body.clone();
                object["metadata"]["uid"] = format!("uid of {path}").into();
                (201, self.store(&path, object))
            }
            Method::PATCH => self.apply(path, uri.query().unwrap_or_default(), body),
            Method::PUT => self.replace(path, body),
            Method::DELETE => match self.objects.remove(path) {
                Some(object) => (200, object),
                None => (404, Value::Null),
            },
            _ => (405, Value::Null),
        }
    }

    /// An object, or one of the cluster-wide lists that writers read. A 404 comes with the `details` of its Status.
    fn get(&self, path: &str) -> (u16, Value) {
        let last_segment = path.rsplit('/').next().unwrap_or_default();
        if ["gateways", "gatewayclasses", "customresourcedefinitions"].contains(&last_segment) {
            let infix = format!("/{last_segment}/");
            let items: Vec<&Value> = self
                .objects
                .iter()
                .filter(|(path, _)| path.contains(&infix))
                .map(|(_, object)| object)
                .collect();
            return (200, json!({"items": items}));
        }

        match self.objects.get(path) {
            Some(object) => (200, object.clone()),
            None => (404, json!({"name": last_segment})),
        }
    }

    /// Server-side apply, for a single field manager only.
    fn apply(&mut self, path: &str, query: &str, body: &Value) -> (u16, Value) {
        assert!(query.contains("fieldManager=portcullis"), "{query}");
        let existing = self.objects.get(path);
        let uid = match existing {
            Some(existing) => existing["metadata"]["uid"].clone(),
            None => json!(format!("uid of {path}")),
        };

        // A uid in the body is a precondition: that very object must exist.
        if let Some(expected) = body["metadata"].get("uid")
            && (*expected != uid || existing.is_none())
        {
            return (409, Value::Null);
        }

        let mut object = body.clone();
        object["metadata"]["uid"] = uid;
        (200, self.store(path, object))
    }

    /// Applies the next concurrent edit, if it is for this path.
    fn apply_interference(&mut self, path: &str) {
        let Some((_, edit)) = self.interference.pop_front_if(|(target, _)| target == path) else { return };
        if let Some(mut object) = self.objects.get(path).cloned() {
            edit(&mut object);
            self.store(path, object);
        }
    }

    /// Replaces an object or its status. The resource version and the uid in the body are preconditions.
    fn replace(&mut self, path: &str, body: &Value) -> (u16, Value) {
        let is_status = path.ends_with("/status");
        let path = path.strip_suffix("/status").unwrap_or(path);
        self.apply_interference(path);

        let Some(mut object) = self.objects.get(path).cloned() else { return (404, Value::Null) };
        for field in ["resourceVersion", "uid"] {
            let expected = body["metadata"].get(field);
            if expected.is_some_and(|expected| *expected != object["metadata"][field]) {
                return (409, Value::Null);
            }
        }

        if !is_status {
            let mut replacement = body.clone();
            replacement["metadata"]["uid"] = object["metadata"]["uid"].clone();
            return (200, self.store(path, replacement));
        }

        if !is_custom_resource(path) {
            copy_metadata_from_request(&mut object, body);
        }
        object["status"] = body["status"].clone();
        for field in &self.pruned {
            if let Some(fields) = object["status"].as_object_mut() {
                fields.remove(*field);
            }
        }
        (200, self.store(path, object))
    }
}

fn is_custom_resource(path: &str) -> bool {
    path.starts_with("/apis/gateway.")
}

/// Overwrites an object's metadata with that of a request. The real API server does this on a write to the status of a built-in kind:
/// such a write ignores the request's spec, but not its metadata.
fn copy_metadata_from_request(object: &mut Value, request: &Value) {
    let metadata = object["metadata"].as_object_mut().unwrap();
    for field in ["annotations", "finalizers", "labels", "ownerReferences"] {
        match request["metadata"].get(field) {
            Some(value) => metadata.insert(field.to_owned(), value.clone()),
            None => metadata.remove(field),
        };
    }
}
