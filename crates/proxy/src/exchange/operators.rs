//! Expands *command operators* in configured headers and bodies, and applies the header changes that may contain them.
//!
//! Command operators are the placeholders of Envoy's access log formats, such as `%REQ(user-agent)%`.

use portcullis_filters::{Formatter, InvalidRewrite, RouterStep};
use portcullis_http1::{RequestHead, ResponseHead};
use portcullis_model::{FormatString, HeaderMutations};
use portcullis_telemetry::{ExpansionBudget, InFlightRequest};

use super::Client;
use crate::scratch::Scratch;
use crate::telemetry::Record;

/// Expands command operators from a request, its client and its log record. All expansions of one formatter share one
/// budget, which limits how much they can produce.
pub(super) struct RequestFormatter<'r> {
    client: &'r Client,
    request: &'r RequestHead,
    record: &'r Record,
    budget: ExpansionBudget,
}

impl<'r> RequestFormatter<'r> {
    pub(super) fn new(client: &'r Client, request: &'r RequestHead, record: &'r Record) -> Self {
        RequestFormatter { client, request, record, budget: ExpansionBudget::default() }
    }

    /// Expands a format within a budget that other formatters share. `absent` replaces an operator that has no value.
    pub(super) fn expand_within(
        &self,
        budget: &ExpansionBudget,
        format: &FormatString,
        response: Option<&ResponseHead>,
        absent: &str,
    ) -> String {
        let redacted = self.record.redact_headers(self.request);
        let request = InFlightRequest {
            entry: self.record.entry(),
            request: &redacted,
            response,
            scheme: self.client.scheme.as_str(),
            server_name: self.client.server_name.as_deref(),
            peer: self.client.peer,
            fingerprints: self.client.fingerprints.as_deref(),
        };
        request.expand_within(budget, format, absent)
    }
}

impl Formatter for RequestFormatter<'_> {
    fn expand(&self, format: &FormatString, response: Option<&ResponseHead>, absent: &str) -> String {
        self.expand_within(&self.budget, format, response, absent)
    }
}

/// Applies the header modifiers and rewrites of a rule and its backend to a request, as [`RouterStep::on_request`]
/// does. First expands the operators in the header values, if the rule asks for that.
pub(super) fn modify_request(
    routers: [Option<&RouterStep>; 2],
    client: &Client,
    request: &mut RequestHead,
    record: &Record,
    prefix_len: Option<usize>,
) -> Result<(), InvalidRewrite> {
    if !record.expands_headers {
        return RouterStep::on_request(routers, request, prefix_len);
    }
    let formatter = RequestFormatter::new(client, request, record);
    let expanded = routers.map(|router| Some(router?.for_request(&formatter)));
    RouterStep::on_request(expanded.each_ref().map(Option::as_ref), request, prefix_len)
}

/// Applies the listener's `lateResponseHeaders`, the last changes to a response's headers before it is sent.
#[inline(never)]
pub(super) fn mutate_response(
    mutations: &HeaderMutations,
    client: &Client,
    scratch: &mut Scratch,
    record: &Record,
) {
    if !mutations.is_empty() {
        let formatter = RequestFormatter::new(client, &scratch.request, record);
        portcullis_filters::mutate_response(mutations, &formatter, &mut scratch.response);
    }
}
