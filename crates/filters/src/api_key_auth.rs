//! API key authentication.

use std::borrow::Cow;
use std::collections::HashMap;
use std::convert::Infallible;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use portcullis_http1::RequestHead;
use portcullis_model::{ApiKeyAuthentication, ApiKeySource, Reason};

use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, LocalReply, Next, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;
use crate::request_values::{
    cookie, query_parameter, remove_cookie, remove_query_parameter, set_trusted_header, strip_scheme,
};
use crate::state::{SharedState, StateKey};

/// The body that Envoy sends, whether the key is missing or wrong.
const MESSAGE: &str = "Client authentication failed.";

#[derive(Debug)]
pub(crate) struct ApiKeyAuthFilter(Arc<SharedState<ApiKeysKey>>);

/// The key under which the state registry keeps the index of a configuration's API keys. All rules with that
/// configuration share the index.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ApiKeysKey(Arc<ApiKeyAuthentication>);

impl Hash for ApiKeysKey {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.secrets.hash(state);
    }
}

impl StateKey for ApiKeysKey {
    /// Client IDs by the SHA-256 of their keys. A hash map does not compare in constant time, but because it compares only
    /// digests, its timing reveals nothing about a key.
    type State = HashMap<Box<[u8]>, Arc<str>>;
}

impl HttpFilter for ApiKeyAuthFilter {
    type Config = Arc<ApiKeyAuthentication>;
    type State = Infallible;

    fn compile(config: &Self::Config, context: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        let index = || {
            let hashed = |key: &str| Box::from(digest(&SHA256, key.as_bytes()).as_ref());
            config.keys.iter().map(|entry| (hashed(entry.key.expose()), Arc::clone(&entry.client))).collect()
        };
        Ok(ApiKeyAuthFilter(context.scope.registry.get_or_insert(ApiKeysKey(Arc::clone(config)), index)))
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        let ApiKeysKey(config) = self.0.key();
        let request = host.request();

        // Only the first source that has a key counts.
        let key = config.sources.iter().find_map(|source| read(request, source));
        let Some(client) = key.and_then(|key| self.0.get(digest(&SHA256, &key).as_ref())) else {
            return Err(LocalReply::error(request, 401, Reason::ApiKeyDenied, MESSAGE).into());
        };

        if config.sanitize {
            for source in &config.sources {
                remove_key(request, source);
            }
        }
        if let Some(name) = &config.client_id_header {
            set_trusted_header(request, name, Some(client.as_bytes()));
        }

        // If the route is recomputed, this filter does not run again. Note its header, so that it can be restored then.
        host.trusted_headers().note(&config.client_id_header);
        Ok(Next::Continue)
    }
}

/// The API key in a header, query parameter or cookie: its first value. `None` if that is missing or empty.
pub(crate) fn read<'r>(request: &'r RequestHead, source: &ApiKeySource) -> Option<Cow<'r, [u8]>> {
    let value: Cow<'r, [u8]> = match source {
        ApiKeySource::Header(name) => {
            let value = request.fields.get(name.as_str().as_bytes())?;
            without_bearer(value, name.as_str()).into()
        }
        ApiKeySource::Query(name) => query_parameter(request, name)?.into(),
        ApiKeySource::Cookie(name) => cookie(request, name)?.into(),
    };
    if value.is_empty() { None } else { Some(value) }
}

/// A header's value without a leading `Bearer `. In `Authorization`, `Bearer` is a scheme name, so there it may be written in
/// any case.
fn without_bearer<'v>(value: &'v [u8], header_name: &str) -> &'v [u8] {
    if let Some(key) = value.strip_prefix(b"Bearer ") {
        return key;
    }
    if header_name == "authorization"
        && let Some(key) = strip_scheme(value, "Bearer ")
    {
        return key;
    }
    value
}

fn remove_key(request: &mut RequestHead, source: &ApiKeySource) {
    match source {
        ApiKeySource::Header(name) => {
            request.fields.remove(name.as_str().as_bytes());
        }
        ApiKeySource::Query(name) => remove_query_parameter(request, name),
        ApiKeySource::Cookie(name) => remove_cookie(request, name),
    }
}
