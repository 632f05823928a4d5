//! The CORS filter: replies to preflight requests, and sets the CORS headers of all responses.

use std::convert::Infallible;
use std::sync::Arc;

use portcullis_http1::{Known, RequestHead};
use portcullis_model::{Cors, HeaderName, ListOrWildcard, Origins, Reason};

use crate::budget::run_limited;
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, LocalReply, Next, Stop};
use crate::header_edits::HeaderAction::Join;
use crate::header_edits::HeaderEdits;
use crate::host::Host;

const ALLOW_ORIGIN: &[u8] = b"access-control-allow-origin";
const ALLOW_CREDENTIALS: &[u8] = b"access-control-allow-credentials";
const ALLOW_METHODS: &[u8] = b"access-control-allow-methods";
const ALLOW_HEADERS: &[u8] = b"access-control-allow-headers";
const EXPOSE_HEADERS: &[u8] = b"access-control-expose-headers";
const MAX_AGE: &[u8] = b"access-control-max-age";
const VARY: &[u8] = b"vary";

/// A CORS filter with its header values rendered.
#[derive(Debug)]
pub(crate) struct CorsFilter {
    config: Cors,
    methods: AllowList,
    request_headers: AllowList,
    /// Empty if no header is exposed.
    exposed_headers: Box<[u8]>,
    max_age: Option<Box<[u8]>>,
    /// If origins are matched with regular expressions, the namespace whose share of the CPU that counts against. Otherwise
    /// `None`.
    metered_namespace: Option<Arc<str>>,
}

/// The methods or headers that a preflight response allows.
#[derive(Debug)]
enum AllowList {
    /// Allows everything, by echoing what the request asks for. A literal `*` would not do, because it does not cover
    /// `Authorization` (Fetch standard).
    Echo,
    /// A fixed, comma-separated list. The header is omitted if it is empty.
    Fixed(Box<[u8]>),
}

impl HttpFilter for CorsFilter {
    type Config = Cors;
    type State = Infallible;

    const HANDLES_PREFLIGHT: bool = true;

    fn compile(config: &Cors, context: &mut CompileContext<'_>) -> Result<CorsFilter, CompileError> {
        let exposed_headers = match &config.exposed_headers {
            // With credentials, `*` is a literal header name instead of a wildcard (Fetch standard). It would expose
            // nothing, so it is not sent.
            ListOrWildcard::All if config.credentials => Box::default(),
            ListOrWildcard::All => b"*".as_slice().into(),
            ListOrWildcard::Only(names) => joined(names.iter().map(HeaderName::as_str)),
        };
        Ok(CorsFilter {
            methods: AllowList::new(&config.methods, |method| method),
            request_headers: AllowList::new(&config.request_headers, HeaderName::as_str),
            exposed_headers,
            max_age: config.max_age.map(|seconds| seconds.to_string().into_bytes().into()),
            metered_namespace: (!config.origins.regexes().is_empty()).then(|| context.scope.namespace()),
            config: config.clone(),
        })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        response_edits: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        let is_preflight = host.is_preflight();
        let has_allowed_origin =
            |request: &RequestHead| origin(request).is_some_and(|origin| self.config.allows(origin));
        let is_allowed = match &self.metered_namespace {
            // Boxed, so that it does not enlarge the future of every request.
            Some(namespace) if origin(host.request()).is_some() => {
                Box::pin(run_limited(host, namespace, has_allowed_origin)).await?
            }
            _ => has_allowed_origin(host.request()),
        };

        let request = &*host.request();
        let allowed_origin = if is_allowed { origin(request) } else { None };
        self.add_response_headers(allowed_origin, response_edits);
        if !is_preflight {
            return Ok(Next::Continue);
        }

        // A preflight from an origin that is not allowed gets 200 too, but without the headers that would allow it.
        if allowed_origin.is_some() {
            self.add_preflight_headers(request, response_edits);
        }
        // `Err` stops the chain with this reply, to which `response_edits` are then applied.
        Err(LocalReply::new(200, Reason::Preflight).into())
    }
}

impl CorsFilter {
    /// Adds the CORS headers that every response gets. `allowed_origin` is `None` unless the request's origin is
    /// allowed.
    fn add_response_headers(&self, allowed_origin: Option<&[u8]>, edits: &mut HeaderEdits) {
        for name in [ALLOW_ORIGIN, ALLOW_CREDENTIALS, EXPOSE_HEADERS] {
            edits.remove(name); // the filter decides these, not the backend
        }
        let is_wildcard = self.config.origins == Origins::Any && !self.config.credentials;
        if !is_wildcard {
            edits.push(Join, VARY, b"Origin"); // caches must not serve one origin's response to another
        }

        let Some(origin) = allowed_origin else { return };
        edits.push(Join, ALLOW_ORIGIN, if is_wildcard { b"*" } else { origin });
        if self.config.credentials {
            edits.push(Join, ALLOW_CREDENTIALS, b"true");
        }
        if !self.exposed_headers.is_empty() {
            edits.push(Join, EXPOSE_HEADERS, &self.exposed_headers);
        }
    }

    /// Adds the headers that only the response to an allowed preflight gets.
    fn add_preflight_headers(&self, request: &RequestHead, edits: &mut HeaderEdits) {
        let methods = self.methods.value(request, Known::AccessControlRequestMethod);
        if !methods.is_empty() {
            edits.push(Join, ALLOW_METHODS, methods);
        }

        let headers = self.request_headers.value(request, Known::AccessControlRequestHeaders);
        if !headers.is_empty() {
            edits.push(Join, ALLOW_HEADERS, headers);
        }
        if let Some(max_age) = &self.max_age {
            edits.push(Join, MAX_AGE, max_age);
        }
    }
}

impl AllowList {
    fn new<T>(list: &ListOrWildcard<T>, text: impl Fn(&T) -> &str) -> AllowList {
        match list {
            ListOrWildcard::All => AllowList::Echo,
            ListOrWildcard::Only(list) => AllowList::Fixed(joined(list.iter().map(text))),
        }
    }

    /// The value of the response header. `requested` is the request header whose value `Echo` repeats.
    fn value<'v>(&'v self, request: &'v RequestHead, requested: Known) -> &'v [u8] {
        match self {
            AllowList::Echo => request.fields.known_value(requested).unwrap_or_default(),
            AllowList::Fixed(list) => list,
        }
    }
}

fn joined<'a>(names: impl Iterator<Item = &'a str>) -> Box<[u8]> {
    names.collect::<Vec<_>>().join(", ").into_bytes().into()
}

/// The request's Origin, if it has exactly one.
fn origin(request: &RequestHead) -> Option<&[u8]> {
    let mut origins = request.fields.known_values(Known::Origin);
    let first = origins.next()?;
    if origins.next().is_some() { None } else { Some(first) }
}
