//! JSON requests to the API server, and their errors.

use std::time::Duration;

use futures::AsyncReadExt;
use http::{Method, Request};
use kube::{Client, Resource};
use portcullis_api::{Kind, ObjectKey};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::decoding::{decode_list, decode_object};
use crate::kinds::resource;
use crate::message::error_chain;
use crate::raw::RawObject;

/// How many attempts `retry_on_conflict` makes without a pause. After that it returns the conflict, and its caller retries with
/// a delay.
const MAX_ATTEMPTS_ON_CONFLICT: usize = 5;
const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

/// Why an API request failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ApiError {
    /// The object was modified concurrently, or already exists.
    #[error("the object was modified concurrently")]
    Conflict,
    /// The object or its kind does not exist.
    #[error("the object does not exist")]
    NotFound,
    /// Any other error response.
    #[error("{message} ({code})")]
    Status {
        /// The HTTP status.
        code: u16,
        /// The API server's message.
        message: String,
    },
    /// No valid response was received. This also stands for a request that could not be built.
    #[error("no response from the API server: {0}")]
    NoResponse(String),
    /// The write was not sent. Before a risky write, such as a deletion, we check its reason directly with the API server, in case
    /// our cache is outdated. That check did not confirm the reason.
    #[error("a live read does not confirm it: {0}")]
    Unconfirmed(String),
}

impl ApiError {
    /// The error of a request that timed out.
    pub(crate) fn timeout(after: Duration) -> ApiError {
        ApiError::NoResponse(format!("timed out after {} s", after.as_secs()))
    }

    /// The error of a response that is not an object.
    pub(crate) fn not_an_object() -> ApiError {
        ApiError::NoResponse("the body is not an object".to_owned())
    }

    fn not_served(kind: Kind) -> ApiError {
        ApiError::Unconfirmed(format!("the API server does not serve {}", kind.plural()))
    }

    /// The HTTP status, or 0 for an error that has none. Used to group errors.
    pub(crate) fn code(&self) -> u16 {
        match self {
            Self::Conflict => 409,
            Self::NotFound => 404,
            Self::Status { code, .. } => *code,
            Self::NoResponse(_) | Self::Unconfirmed(_) => 0,
        }
    }
}

impl From<kube::Error> for ApiError {
    fn from(error: kube::Error) -> ApiError {
        match error {
            kube::Error::Api(status) if status.code == 409 => ApiError::Conflict,
            kube::Error::Api(status) if status.code == 404 || status.code == 410 => ApiError::NotFound,
            kube::Error::Api(status) => {
                ApiError::Status { code: status.code, message: status.message.clone() }
            }
            other => ApiError::NoResponse(error_chain(&other)),
        }
    }
}

/// The path of an object in a served version, such as `/apis/gateway.networking.k8s.io/v1/…`.
pub(crate) fn path(key: &ObjectKey, version: &str) -> String {
    let namespace = key.kind.is_namespaced().then_some(&*key.namespace);
    format!("{}/{}", RawObject::url_path(&resource(key.kind, version), namespace), key.name)
}

/// Reads an object.
pub(crate) async fn get<T: DeserializeOwned>(client: &Client, path: &str) -> Result<T, ApiError> {
    send(client, Method::GET, path, "application/json", &Value::Null).await
}

/// Reads an object in whichever version is served.
///
/// Returns `None` only if the 404 names this very object. A starting API server also responds with 404 for a kind that it does not
/// serve yet, but then it names no object. That must not be mistaken for a deletion, so it is an error.
pub(crate) async fn find(client: &Client, key: &ObjectKey) -> Result<Option<Value>, ApiError> {
    for version in key.kind.versions() {
        let request = request(Method::GET, &path(key, version), "application/json", &Value::Null)?;
        match response_body(client, request).await {
            Ok(body) => return response_object(&body).map(Some),
            Err(kube::Error::Api(status)) if status.code == 404 => {
                if status.details.as_ref().is_some_and(|details| details.name == *key.name) {
                    return Ok(None);
                }
            }
            Err(error) => return Err(error.into()),
        }
    }
    Err(ApiError::not_served(key.kind))
}

/// Lists the objects of a custom kind in one namespace, or in all.
///
/// A 404 alone does not prove that there are no objects, because a starting API server may not serve the kind yet. So after a 404,
/// the result is an empty list only if the kind's CRD does not exist either. Otherwise this fails with `Unconfirmed`.
pub(crate) async fn list(
    client: &Client,
    kind: Kind,
    namespace: Option<&str>,
) -> Result<Vec<Value>, ApiError> {
    for version in kind.versions() {
        match list_at(client, &RawObject::url_path(&resource(kind, version), namespace)).await {
            Err(ApiError::NotFound) => {}
            result => return result,
        }
    }

    // We list the CRD by its name, because our RBAC roles allow `list` on CRDs, but not `get`.
    let selector = format!("fieldSelector=metadata.name%3D{}.{}", kind.plural(), kind.group());
    let crds = list_at(client, &format!("{CRDS}?{selector}")).await?;
    if crds.is_empty() { Ok(Vec::new()) } else { Err(ApiError::not_served(kind)) }
}

/// Lists the objects of a collection's path.
pub(crate) async fn list_at(client: &Client, path: &str) -> Result<Vec<Value>, ApiError> {
    let body = response_body(client, request(Method::GET, path, "application/json", &Value::Null)?).await?;
    let list = decode_list(&body).map_err(|error| ApiError::NoResponse(error.to_string()))?;
    Ok(list.items.into_iter().map(|object| object.value).collect())
}

/// Replaces an object.
pub(crate) async fn put<T: DeserializeOwned>(
    client: &Client,
    path: &str,
    body: &Value,
) -> Result<T, ApiError> {
    send(client, Method::PUT, path, "application/json", body).await
}

/// Creates an object in a collection. Fails with [`ApiError::Conflict`] if the name is taken.
pub(crate) async fn post<T: DeserializeOwned>(
    client: &Client,
    path: &str,
    body: &Value,
) -> Result<T, ApiError> {
    send(client, Method::POST, path, "application/json", body).await
}

/// Server-side apply. Fails with [`ApiError::Conflict`] if other managers own the fields and it is not forced.
pub(crate) async fn apply(client: &Client, path: &str, body: &Value) -> Result<(), ApiError> {
    let applied = send::<Value>(client, Method::PATCH, path, "application/apply-patch+yaml", body).await;
    applied.map(|_| ())
}

/// Sends a JSON merge patch. Fails with [`ApiError::Conflict`] if the patch has a `resourceVersion` that is not the
/// object's current one.
pub(crate) async fn merge_patch(client: &Client, path: &str, body: &Value) -> Result<(), ApiError> {
    send::<Value>(client, Method::PATCH, path, "application/merge-patch+json", body).await.map(|_| ())
}

/// Deletes the object with this uid. Fails with [`ApiError::Conflict`] if the object at `path` has another uid.
///
/// Writers should not call this directly. They use [`Deletion`](crate::deletions::Deletion), which first confirms the reason.
pub(crate) async fn delete(client: &Client, path: &str, uid: &str) -> Result<(), ApiError> {
    let options = json!({"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": {"uid": uid}});
    send::<Value>(client, Method::DELETE, path, "application/json", &options).await.map(|_| ())
}

/// Runs `attempt`, which should read an object and then write it with the resource version that it read. If someone else wrote in
/// between, the attempt fails with a conflict, and is repeated a few times.
pub(crate) async fn retry_on_conflict<T, F>(attempt: impl Fn() -> F) -> Result<T, ApiError>
where
    F: Future<Output = Result<T, ApiError>>,
{
    for _ in 1..MAX_ATTEMPTS_ON_CONFLICT {
        match attempt().await {
            Err(ApiError::Conflict) => {}
            result => return result,
        }
    }
    attempt().await
}

/// Serializes an object.
pub(crate) fn to_json(object: &impl Serialize) -> Result<Value, ApiError> {
    serde_json::to_value(object).map_err(|error| ApiError::NoResponse(error.to_string()))
}

/// Reads a ConfigMap directly. The watches only bring those ConfigMaps that another object refers to. `None` if it does not exist.
///
/// # Errors
/// If the API server gives any other response.
pub async fn read_config_map(
    client: &Client,
    key: &ObjectKey,
) -> Result<Option<Value>, impl std::error::Error + use<>> {
    match get(client, &path(key, "v1")).await {
        Err(ApiError::NotFound) => Ok(None),
        result => result.map(Some),
    }
}

async fn send<T: DeserializeOwned>(
    client: &Client,
    method: Method,
    path: &str,
    content_type: &str,
    body: &Value,
) -> Result<T, ApiError> {
    let request = request(method, path, content_type, body)?;
    let response = response_body(client, request).await?;
    let object = response_object(&response)?;
    // The decoding error is dropped, because it may quote a Secret.
    serde_json::from_value(object)
        .map_err(|_| ApiError::NoResponse("the object cannot be decoded".to_owned()))
}

/// The object in a response, as far as it can be decoded.
fn response_object(body: &[u8]) -> Result<Value, ApiError> {
    let object = decode_object(body).value;
    if object.is_object() { Ok(object) } else { Err(ApiError::not_an_object()) }
}

/// Sends a request, and reads the body of a successful response without decoding it.
pub(crate) async fn response_body(
    client: &Client,
    request: Request<Vec<u8>>,
) -> Result<Vec<u8>, kube::Error> {
    let mut response = std::pin::pin!(client.request_stream(request).await?);
    let mut body = Vec::new();
    response.read_to_end(&mut body).await.map_err(kube::Error::ReadEvents)?;
    Ok(body)
}

/// Builds a request. A `body` of null stands for no body.
fn request(
    method: Method,
    path: &str,
    content_type: &str,
    body: &Value,
) -> Result<Request<Vec<u8>>, ApiError> {
    let body = if body.is_null() { Vec::new() } else { body.to_string().into_bytes() };
    let request = Request::builder().method(method).uri(path).header("content-type", content_type).body(body);
    request.map_err(|error| ApiError::NoResponse(error.to_string()))
}
