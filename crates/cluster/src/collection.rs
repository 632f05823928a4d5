//! [`Collection`]: the requests that get, list and watch the objects of a resource.

use std::time::Duration;

use http::Request;
use kube::api::{GetParams, ListParams, WatchParams};
use kube::core::{ApiResource, Resource};
use kube::{Client, core};
use serde_json::Value;

use crate::connect::ResponseTimeout;
use crate::decoding::{DecodedList, DecodedObject, decode_list, decode_object};
use crate::message::ReadError;
use crate::raw::RawObject;
use crate::requests::response_body;
use crate::watch::EventStream;

/// A selection of the objects of one API resource. It is used instead of kube's `Api`, which fails a whole list if it
/// cannot decode one object.
#[derive(Clone)]
pub(crate) struct Collection {
    client: Client,
    requests: core::Request,
    is_metadata_only: bool,
    labels: Option<String>,
    fields: Option<String>,
    response_timeout: Option<Duration>,
}

/// A page of a list.
pub(crate) struct Page {
    pub(crate) items: Vec<DecodedObject>,
    /// The cluster's revision at which the list was made.
    pub(crate) resource_version: Option<String>,
    /// The token that asks for the next page. `None` on the last page.
    pub(crate) continue_token: Option<String>,
}

impl Collection {
    /// The objects of a resource in one namespace, or in the whole cluster.
    pub(crate) fn new(client: Client, namespace: Option<&str>, resource: &ApiResource) -> Self {
        Self {
            client,
            requests: core::Request::new(RawObject::url_path(resource, namespace)),
            is_metadata_only: false,
            labels: None,
            fields: None,
            response_timeout: None,
        }
    }

    /// Lists and watches only the objects' metadata.
    pub(crate) fn metadata_only(self) -> Self {
        Self { is_metadata_only: true, ..self }
    }

    /// Selects only the objects that match a label selector.
    pub(crate) fn with_labels(self, selector: &str) -> Self {
        Self { labels: Some(selector.to_owned()), ..self }
    }

    /// Selects only the objects that match a field selector.
    pub(crate) fn with_fields(self, selector: &str) -> Self {
        Self { fields: Some(selector.to_owned()), ..self }
    }

    /// Selects only the object with this name.
    pub(crate) fn named(self, name: &str) -> Self {
        self.with_fields(&format!("metadata.name={name}"))
    }

    /// Fails a request that gets no response in this time. Time spent in the client's own rate limiter does not count.
    pub(crate) fn with_response_timeout(self, timeout: Duration) -> Self {
        Self { response_timeout: Some(timeout), ..self }
    }

    pub(crate) fn path(&self) -> &str {
        &self.requests.url_path
    }

    /// Reads one object. Returns `None` only if the API server says that this very object does not exist.
    ///
    /// A starting API server also responds with 404 for a resource that it does not serve yet, but then names no object.
    pub(crate) async fn get(&self, name: &str) -> Result<Option<DecodedObject>, ReadError> {
        let request = self.prepare(self.requests.get(name, &GetParams::default()))?;
        match response_body(&self.client, request).await {
            Ok(body) => {
                let object = decode_object(&body);
                if !object.value.is_object() {
                    return Err(ReadError::without_response("the response is not an object in JSON"));
                }
                Ok(Some(object))
            }
            Err(kube::Error::Api(status)) if status.code == 404 && names_object(&status) => Ok(None),
            Err(error) => Err(ReadError::from(&error)),
        }
    }

    /// Lists all objects in one response.
    pub(crate) async fn list(&self) -> Result<Vec<RawObject>, ReadError> {
        let (limit, continue_token) = (None, None);
        let page = self.page(limit, continue_token).await?;
        Ok(page.items.into_iter().map(RawObject::from).collect())
    }

    /// Lists at most `limit` objects, from the start or from where an earlier page ended.
    pub(crate) async fn page(
        &self,
        limit: Option<u32>,
        continue_token: Option<String>,
    ) -> Result<Page, ReadError> {
        let params = ListParams {
            label_selector: self.labels.clone(),
            field_selector: self.fields.clone(),
            limit,
            continue_token,
            ..ListParams::default()
        };
        let request = if self.is_metadata_only {
            self.requests.list_metadata(&params)
        } else {
            self.requests.list(&params)
        };

        let request = self.prepare(request)?;
        let body = response_body(&self.client, request).await.map_err(|error| ReadError::from(&error))?;

        let DecodedList { metadata, items } = decode_list(&body).map_err(ReadError::without_response)?;
        Ok(Page {
            items,
            resource_version: non_empty_text(&metadata, "resourceVersion"),
            continue_token: non_empty_text(&metadata, "continue"),
        })
    }

    /// The cluster's current revision. Every list reports it, so this asks for a list that has at most one object.
    pub(crate) async fn revision(&self) -> Result<Option<String>, ReadError> {
        let mut tiny_list = Self { labels: None, ..self.clone() };
        // If the collection is already limited to one name, keep that name, because our RBAC role may allow no other.
        let selects_name = self.fields.as_ref().is_some_and(|fields| fields.starts_with("metadata.name="));
        if !selects_name {
            tiny_list = tiny_list.named("portcullis-no-such-object");
        }
        let (limit, continue_token) = (None, None);
        Ok(tiny_list.page(limit, continue_token).await?.resource_version)
    }

    /// Watches the changes after a resource version. Without a version, the watch first sends all existing objects as events.
    /// Kubernetes calls that a streaming list.
    pub(crate) async fn watch(&self, resource_version: Option<&str>) -> Result<EventStream, ReadError> {
        let params = WatchParams {
            label_selector: self.labels.clone(),
            field_selector: self.fields.clone(),
            send_initial_events: resource_version.is_none(),
            ..WatchParams::default()
        };
        // An empty version asks for the latest state. The version "0" would let the API server use an outdated cache.
        let since = resource_version.unwrap_or_default();
        let request = if self.is_metadata_only {
            self.requests.watch_metadata(&params, since)
        } else {
            self.requests.watch(&params, since)
        };

        match self.client.request_stream(self.prepare(request)?).await {
            Ok(body) => Ok(EventStream::new(body)),
            Err(error) => Err(ReadError::from(&error)),
        }
    }

    /// Unwraps a request that kube has built, and attaches the response timeout.
    fn prepare(
        &self,
        request: Result<Request<Vec<u8>>, core::request::Error>,
    ) -> Result<Request<Vec<u8>>, ReadError> {
        let mut request = request.map_err(ReadError::without_response)?;
        if let Some(timeout) = self.response_timeout {
            request.extensions_mut().insert(ResponseTimeout(timeout));
        }
        Ok(request)
    }
}

/// Whether an error is about a particular object, rather than about the whole resource.
fn names_object(status: &core::Status) -> bool {
    status.details.as_ref().is_some_and(|details| !details.name.is_empty())
}

fn non_empty_text(object: &Value, field: &str) -> Option<String> {
    let text = object.get(field)?.as_str()?;
    if text.is_empty() { None } else { Some(text.to_owned()) }
}
