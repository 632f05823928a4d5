//! Gets verdicts from an API server through dry runs.

use std::{
    cell::RefCell,
    collections::{BTreeMap, HashMap, HashSet},
};

use futures::{StreamExt, stream};
use http::StatusCode;
use kube::Client;
use portcullis_referee::{Cause, Verdict, crd::Version};
use serde_json::{Value, json};

use crate::api_server::requests::{ApiRequest, Response, key, send};

/// The number of concurrent requests, enough to keep two cores busy.
const CONCURRENCY: usize = 4;

/// An API server that has one small object of every kind.
pub(crate) struct ApiServer {
    client: Client,
    /// The objects, by apiVersion and kind, as they are read in that version.
    stored: BTreeMap<(String, String), Value>,
    /// The verdicts of earlier requests.
    cache: RefCell<HashMap<ApiRequest, Verdict>>,
}

impl ApiServer {
    /// Stores an object of every kind, whose status can then be replaced in dry runs. They are small, because each
    /// dry run evaluates all rules on the spec.
    pub(crate) async fn start(client: Client, versions: &[Version], small_objects: &[Value]) -> Self {
        let mut stored = BTreeMap::new();
        for version in versions {
            let object = object_for_version(version, small_objects);
            let created = send(&client, &ApiRequest::create(&object)).await;
            let exists = [StatusCode::CREATED, StatusCode::CONFLICT].contains(&created.status);
            assert!(exists, "{}", created.body);
            stored.insert(key(&object), send(&client, &ApiRequest::read(&object)).await.body);
        }
        Self { client, stored, cache: RefCell::default() }
    }

    /// The verdict on each object: on its creation or, if it has a status, on that status for the stored object.
    pub(crate) async fn validate(&self, objects: impl Iterator<Item = &Value>) -> Vec<Verdict> {
        let pairs: Vec<_> = objects.map(|object| (object, self.api_request(object))).collect();
        let distinct: HashSet<_> = pairs.iter().map(|(_, api_request)| api_request).collect();
        let uncached =
            distinct.into_iter().filter(|api_request| !self.cache.borrow().contains_key(api_request));
        let responses = uncached.map(async |api_request| {
            let verdict = verdict(send(&self.client, api_request).await);
            self.cache.borrow_mut().insert(api_request.clone(), verdict);
        });
        stream::iter(responses.collect::<Vec<_>>()).buffer_unordered(CONCURRENCY).collect::<()>().await;
        pairs.into_iter().map(|(object, api_request)| self.cached_verdict(object, &api_request)).collect()
    }

    /// The number of distinct requests sent.
    pub(crate) fn request_count(&self) -> usize {
        self.cache.borrow().len()
    }

    fn api_request(&self, object: &Value) -> ApiRequest {
        let Some(status) = object.get("status") else { return ApiRequest::dry_run_create(object) };
        let mut with_status = self.stored[&key(object)].clone();
        with_status["status"] = status.clone();
        ApiRequest::dry_run_replace(&with_status, "/status")
    }

    fn cached_verdict(&self, object: &Value, api_request: &ApiRequest) -> Verdict {
        let mut verdict = self.cache.borrow()[api_request].clone();
        verdict.defaulted["metadata"] = object["metadata"].clone();
        if object.get("status").is_none() {
            // A dry-run creation drops the status, so it shows no status defaults.
            verdict.defaulted["status"] = self.stored[&key(object)]["status"].clone();
        }
        verdict
    }

    /// The fields that are rejected when the stored object's spec is replaced with this one.
    pub(crate) async fn replace(&self, object: &Value) -> Vec<String> {
        let mut replaced = self.stored[&key(object)].clone();
        replaced["spec"] = object["spec"].clone();
        let response = send(&self.client, &ApiRequest::dry_run_replace(&replaced, "")).await;
        verdict(response).causes.into_iter().map(|cause| cause.path).collect()
    }
}

/// The object of this kind, in this version.
pub(crate) fn object_for_version(version: &Version, objects: &[Value]) -> Value {
    let mut object = objects.iter().find(|object| object["kind"] == *version.kind).unwrap().clone();
    object["apiVersion"] = json!(version.api_version);
    object
}

fn verdict(response: Response) -> Verdict {
    let allowed = response.status.is_success();
    let causes = match response.status {
        _ if allowed => Vec::new(),
        StatusCode::UNPROCESSABLE_ENTITY => {
            let causes = response.body["details"]["causes"].as_array().unwrap().iter();
            causes.filter(|entry| !is_skipped_rules_notice(entry)).map(cause).collect()
        }
        _ => vec![Cause {
            path: String::new(),
            kind: "Decode".to_owned(),
            message: response.body["message"].to_string(),
        }],
    };
    let defaulted = if allowed { response.body } else { json!({}) };
    Verdict { allowed, causes, defaulted, unknown_fields: response.unknown.into_iter().collect() }
}

/// Whether a cause only says that some rules were skipped after an error.
fn is_skipped_rules_notice(entry: &Value) -> bool {
    entry["message"]
        .as_str()
        .is_some_and(|message| message.contains("some validation rules were not checked"))
}

fn cause(entry: &Value) -> Cause {
    let text = |field: &str| entry[field].as_str().unwrap_or_default().to_owned();
    let path = match text("field") {
        field if field == "<nil>" => field_in_message(&text("message")),
        field if field == "status" && !field_in_message(&text("message")).is_empty() => {
            format!("status.{}", field_in_message(&text("message")))
        }
        field => field,
    };
    Cause { path, kind: text("reason"), message: text("message") }
}

/// For integer formats and oneOf, only the message names the field, relative to the validated object.
fn field_in_message(message: &str) -> String {
    let detail = message.rsplit(": ").next().unwrap_or_default();
    let of_one_of = || detail.strip_prefix('"')?.split_once("\" must validate ").map(|(path, _)| path);
    let of_format =
        || detail.strip_prefix("Checked value must be of type ")?.split_once(" in ").map(|(_, path)| path);
    of_one_of().or_else(of_format).unwrap_or_default().to_owned()
}
