//! Request headers whose values depend on the request.

use std::convert::Infallible;
use std::io::Write;
use std::net::IpAddr;
use std::sync::Arc;

use portcullis_http1::{RequestHead, percent_encode};
use portcullis_model::{FormatString, ProxyHeaders, Reason, Template, TemplatePart};

use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, Next, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;
use crate::request_values::set_trusted_header;

/// Room for the default headers, so that the buffer need not grow.
const INITIAL_BYTES: usize = 128;

#[derive(Debug)]
pub(crate) struct ProxyHeadersFilter(Arc<ProxyHeaders>);

impl HttpFilter for ProxyHeadersFilter {
    type Config = Arc<ProxyHeaders>;
    type State = Infallible;

    fn compile(config: &Self::Config, _: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        Ok(ProxyHeadersFilter(Arc::clone(config)))
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        let client = host.client_address().ip();
        ExpandedHeaders::new(&self.0, host.request(), client)?.apply(host.request());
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
        client: IpAddr,
    ) -> Result<Self, Stop> {
        let mut values = Vec::with_capacity(INITIAL_BYTES);
        for (_, template) in &headers.0 {
            expand(&mut values, template, request, client)?;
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

/// Appends a template's text. The request fails if `out` grows beyond [`FormatString::MAX_EXPANSION_BYTES`].
pub(crate) fn expand(
    out: &mut Vec<u8>,
    template: &Template,
    request: &RequestHead,
    client: IpAddr,
) -> Result<(), Stop> {
    for part in &template.0 {
        match part {
            TemplatePart::Text(text) => out.extend_from_slice(text.as_bytes()),
            TemplatePart::Header(name) => {
                out.extend_from_slice(request.fields.get(name.as_str().as_bytes()).unwrap_or_default());
            }
            TemplatePart::Authority => out.extend_from_slice(request.authority().unwrap_or_default()),
            TemplatePart::Host => out.extend(host(request).iter().map(u8::to_ascii_lowercase)),
            TemplatePart::Method => out.extend_from_slice(request.method_name()),
            TemplatePart::Target => out.extend_from_slice(&request.path_and_query()),
            TemplatePart::EscapedTarget => percent_encode(out, &request.path_and_query(), |byte| {
                !byte.is_ascii_alphanumeric() && !b"-._~".contains(&byte)
            }),
            TemplatePart::ClientIp => drop(write!(out, "{}", client.to_canonical())),
        }
        if out.len() > FormatString::MAX_EXPANSION_BYTES {
            return Err(Stop::Error { status: 431, reason: Reason::HeadTooLarge });
        }
    }
    Ok(())
}

/// The authority without its port and a final dot.
fn host(request: &RequestHead) -> &[u8] {
    let host = request.host().unwrap_or_default();
    host.strip_suffix(b".").unwrap_or(host)
}
