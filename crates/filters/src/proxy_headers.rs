//! Request headers whose values depend on the request.

use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;

use portcullis_http1::RequestHead;
use portcullis_model::ProxyHeaders;

use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, Next, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;
use crate::variables::Variables;

/// Room for the default headers, so that the buffer need not grow.
const INITIAL_BYTES: usize = 128;

#[derive(Debug)]
pub(crate) struct ProxyHeadersFilter {
    headers: Arc<ProxyHeaders>,
    needs_state: bool,
}

impl HttpFilter for ProxyHeadersFilter {
    type Config = Arc<ProxyHeaders>;
    type State = Infallible;

    fn compile(config: &Self::Config, _: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        let needs_state = config.0.iter().any(|(_, value)| Variables::need_state(value));
        Ok(ProxyHeadersFilter { headers: Arc::clone(config), needs_state })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        let variables = if self.needs_state {
            Variables::new(host)
        } else {
            Variables::stateless(host.client_address().ip())
        };
        ExpandedHeaders::new(&self.headers, host.request(), &variables)?.apply(host.request());
        Ok(Next::Continue)
    }
}

impl ProxyHeadersFilter {
    /// Does what the request hook does. Returns false, and changes nothing, if that needs the host or would fail.
    pub(crate) fn try_apply(&self, request: &mut RequestHead, client: IpAddr) -> bool {
        !self.needs_state
            && ExpandedHeaders::new(&self.headers, request, &Variables::stateless(client)).is_ok_and(
                |headers| {
                    headers.apply(request);
                    true
                },
            )
    }
}

/// [`ProxyHeaders`] for one request. All are expanded before any is set, so that none reads another's result.
pub(crate) struct ExpandedHeaders<'h> {
    headers: &'h ProxyHeaders,
    /// Each follows its length, which takes four bytes.
    values: Vec<u8>,
}

impl<'h> ExpandedHeaders<'h> {
    pub(crate) fn new(
        headers: &'h ProxyHeaders,
        request: &RequestHead,
        variables: &Variables,
    ) -> Result<Self, Stop> {
        let mut values = Vec::with_capacity(INITIAL_BYTES);
        for (_, template) in &headers.0 {
            let start = values.len();
            values.extend_from_slice(&[0; 4]);
            variables.append(&mut values, template, request)?;
            if let Some((length, value)) = values.get_mut(start..).and_then(<[u8]>::split_first_chunk_mut) {
                *length = u32::try_from(value.len()).unwrap_or_default().to_ne_bytes();
            }
        }
        Ok(ExpandedHeaders { headers, values })
    }

    /// Also removes the client's headers whose names differ only in `_` and `-`, since the backend trusts these.
    pub(crate) fn apply(&self, request: &mut RequestHead) {
        let names = self.headers.0.iter().map(|(name, _)| name.as_str().as_bytes());
        request.fields.remove_all_with_aliases(&names);
        for (name, value) in names.zip(self.values()).filter(|(_, value)| !value.is_empty()) {
            request.fields.push(name, value);
        }
    }

    fn values(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = self.values.as_slice();
        std::iter::from_fn(move || {
            let (length, value) = rest.split_first_chunk()?;
            let value = value.split_at_checked(u32::from_ne_bytes(*length) as usize)?;
            rest = value.1;
            Some(value.0.trim_ascii())
        })
    }
}
