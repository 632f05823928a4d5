//! Requests to an API server, mostly dry runs, and its responses.

use std::collections::BTreeSet;

use http::{HeaderMap, Method, Request, StatusCode, header::WARNING};
use http_body_util::BodyExt;
use kube::{
    Client,
    client::Body,
    core::{ApiResource, GroupVersionKind},
};
use serde_json::Value;

/// Stores nothing, and reports unknown fields as warnings while still validating the rest.
const DRY_RUN: &str = "dryRun=All&fieldValidation=Warn";

/// A request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ApiRequest {
    method: Method,
    path: String,
    /// The object, as JSON.
    object: String,
}

/// A response.
pub(crate) struct Response {
    pub(crate) status: StatusCode,
    pub(crate) body: Value,
    /// The paths of unknown fields.
    pub(crate) unknown: BTreeSet<String>,
}

impl ApiRequest {
    /// Creates the object.
    pub(crate) fn create(object: &Value) -> Self {
        Self { method: Method::POST, path: collection_path(object), object: object.to_string() }
    }

    /// Reads the object.
    pub(crate) fn read(object: &Value) -> Self {
        Self { method: Method::GET, path: object_path(object), object: String::new() }
    }

    /// A dry run of creating the object.
    pub(crate) fn dry_run_create(object: &Value) -> Self {
        Self { path: format!("{}?{DRY_RUN}", collection_path(object)), ..Self::create(object) }
    }

    /// A dry run of replacing a stored object or its subresource.
    pub(crate) fn dry_run_replace(object: &Value, subresource: &str) -> Self {
        let path = format!("{}{subresource}?{DRY_RUN}", object_path(object));
        Self { method: Method::PUT, path, object: object.to_string() }
    }
}

/// Sends a request.
pub(crate) async fn send(client: &Client, api_request: &ApiRequest) -> Response {
    let ApiRequest { method, path, object } = api_request;
    let request = Request::builder().method(method).uri(path).header("content-type", "application/json");
    let body = Body::from(object.clone().into_bytes());
    let response = client.send(request.body(body).unwrap()).await.unwrap();
    let (head, body) = response.into_parts();
    let bytes = body.collect().await.unwrap().to_bytes();
    let body = serde_json::from_slice(&bytes).unwrap();
    Response { status: head.status, body, unknown: unknown_fields(&head.headers) }
}

/// An object's apiVersion and kind.
pub(crate) fn key(object: &Value) -> (String, String) {
    let text = |field: &str| object[field].as_str().unwrap().to_owned();
    (text("apiVersion"), text("kind"))
}

fn collection_path(object: &Value) -> String {
    let (api_version, kind) = key(object);
    let (group, version) = api_version.split_once('/').unwrap();
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, &kind));
    let namespace = if kind == "GatewayClass" { "" } else { "/namespaces/default" };
    format!("/apis/{api_version}{namespace}/{}", resource.plural)
}

fn object_path(object: &Value) -> String {
    format!("{}/{}", collection_path(object), object["metadata"]["name"].as_str().unwrap())
}

fn unknown_fields(headers: &HeaderMap) -> BTreeSet<String> {
    let warnings = headers.get_all(WARNING).iter().map(|warning| warning.to_str().unwrap());
    let unknown = warnings.filter_map(|warning| warning.strip_prefix(r#"299 - "unknown field \""#));
    unknown.map(|rest| rest.trim_end_matches(['"', '\\']).to_owned()).collect()
}
