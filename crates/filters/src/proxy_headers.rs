//! Request headers whose values depend on the request.

use std::convert::Infallible;
use std::sync::Arc;

use portcullis_http1::RequestHead;
use portcullis_model::ProxyHeaders;

use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, Next, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;
use crate::request_values::set_trusted_header;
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
        let variables = if self.needs_state { Variables::new(host) } else { Variables::stateless(host) };
        ExpandedHeaders::new(&self.headers, host.request(), &variables)?.apply(host.request());
        Ok(Next::Continue)
    }
}

/// [`ProxyHeaders`] for one request. All are expanded before any is set, so that none reads another's result.
pub(crate) struct ExpandedHeaders<'h> {
    headers: &'h ProxyHeaders,
    /// Each ends with a newline, which no value contains.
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
            variables.append(&mut values, template, request)?;
            values.push(b'\n');
        }
        Ok(ExpandedHeaders { headers, values })
    }

    pub(crate) fn apply(&self, request: &mut RequestHead) {
        for ((name, _), value) in self.headers.0.iter().zip(self.values.split(|byte| *byte == b'\n')) {
            set_trusted_header(request, name, Some(value.trim_ascii()).filter(|value| !value.is_empty()));
        }
    }
}
