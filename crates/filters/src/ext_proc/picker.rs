//! Calls the endpoint picker of an InferencePool: a service that chooses which model servers a request may go to.
//!
//! The picker speaks Envoy's external processing protocol. It is streamed the request, and returns a list of endpoints in a
//! header or in the dynamic metadata.
//!
//! Source: the Inference Extension's Endpoint Picker Protocol, v1.0.0.

use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};

use portcullis_model::{EndpointPicker, ExternalProcessor, FormatString, HeaderValue};

use super::call::ProcessorCall;
use super::role::Role;
use super::{PendingResponse, process_request};
use crate::DynamicMetadata;
use crate::chain::CompileError;
use crate::context::{CompileContext, Services};
use crate::filter::{HttpFilter, Next, Response, ResponseHooks, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::{Host, PickedEndpoints, ServiceId};

const NAMESPACE: &str = EndpointPicker::METADATA_NAMESPACE;

#[derive(Debug)]
pub(crate) struct EndpointPickerFilter {
    config: Arc<ExternalProcessor>,
    service: ServiceId,
    /// `%UPSTREAM_HOST%`, which expands to the endpoint of the request's last attempt. The picker is told that endpoint
    /// with the response. Always `Some`, because the format is a valid constant.
    endpoint_format: Option<Arc<FormatString>>,
}

/// The state of a request whose response the picker is to see.
pub(crate) struct PickedRequest {
    response: PendingResponse,
    metadata: DynamicMetadata,
    /// The filter's format for the endpoint that served the request. The first poll of the response head takes it, so that
    /// the endpoint is reported only once.
    endpoint_format: Option<Arc<FormatString>>,
}

impl EndpointPickerFilter {
    pub(crate) fn new(picker: &EndpointPicker, services: &mut Services) -> EndpointPickerFilter {
        EndpointPickerFilter {
            config: Arc::new(picker.processor()),
            service: services.add(&picker.cluster),
            endpoint_format: FormatString::new("%UPSTREAM_HOST%").ok().map(Arc::new),
        }
    }
}

impl HttpFilter for EndpointPickerFilter {
    type Config = EndpointPicker;
    type State = PickedRequest;

    fn compile(config: &EndpointPicker, context: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        Ok(EndpointPickerFilter::new(config, &mut context.services))
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<PickedRequest>, Stop> {
        // Remove any destination from the client or an earlier filter, so that only the picker can name one.
        host.request().fields.remove(EndpointPicker::DESTINATION.as_bytes());
        let metadata = host.metadata();
        metadata.remove(NAMESPACE);

        let call = ProcessorCall::open(&self.config, self.service, Role::Picker, host.cpu_share(), host)?;
        process_request(&call, host).await?;
        let addresses = destinations(host, &metadata);

        // Without `failOpen`, the request may go only to the endpoints that the picker has listed.
        host.set_picked_endpoints(PickedEndpoints { addresses, is_exclusive: !self.config.fail_open });

        // `None`: a picker is sent no attributes.
        let Some(response) = PendingResponse::new(call, None, host) else { return Ok(Next::Continue) };
        Ok(Next::ContinueWith(PickedRequest {
            response,
            metadata,
            endpoint_format: self.endpoint_format.clone(),
        }))
    }
}

/// The endpoints that the picker has listed. It may have put the list into the metadata or into a header, and the metadata wins.
/// A list from the metadata is also copied to that header, so that the endpoint always receives it.
fn destinations(host: &mut impl Host, metadata: &DynamicMetadata) -> Vec<SocketAddr> {
    let fields = &mut host.request().fields;
    let name = EndpointPicker::DESTINATION;

    let from_metadata =
        metadata.read_entry(NAMESPACE, name, |list| HeaderValue::new(list.as_str()?.as_bytes()));
    if let Some(list) = from_metadata.flatten()
        && !list.as_bytes().is_empty()
    {
        fields.set(name.as_bytes(), list.as_bytes());
    }

    let list = fields.get_all(name.as_bytes()).next().and_then(|list| str::from_utf8(list).ok());
    list.map_or_default(parse_list)
}

/// The valid entries of `IP:port[,IP:port]`.
fn parse_list(list: &str) -> Vec<SocketAddr> {
    let entries = list.split(',').take(EndpointPicker::MAX_DESTINATIONS);
    entries.filter_map(|entry| entry.trim().parse().ok()).collect()
}

impl ResponseHooks for PickedRequest {
    fn poll_interrupted(&mut self, cx: &mut Context<'_>) -> Poll<Stop> {
        self.response.poll_interrupted(cx)
    }

    fn poll_response_head(
        &mut self,
        cx: &mut Context<'_>,
        response: &mut Response<'_>,
    ) -> Poll<Result<(), Stop>> {
        // This block runs only on the first poll. It tells the picker, through the metadata, which endpoint has served the
        // request.
        if let Some(endpoint_format) = self.endpoint_format.take() {
            let endpoint = response.context.formatter.expand(&endpoint_format, None, "");
            if !endpoint.is_empty() {
                self.metadata.set(NAMESPACE, EndpointPicker::SERVED, endpoint.into());
            }
            // A model streams its output in tiny chunks. Batch those that arrive together into one message to the picker.
            *response.wants_batches = response.has_body();
        }
        self.response.poll_response_head(cx, response)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_keeps_its_order_and_loses_invalid_entries() {
        for (list, expected) in [
            ("10.0.0.2:80, 10.0.0.1:81", "10.0.0.2:80 10.0.0.1:81"),
            ("[fd00:0::1]:80,10.0.0.1:80", "[fd00::1]:80 10.0.0.1:80"),
            ("10.0.0.1,fd00::1:80,pod:80,,10.0.0.2:80", "10.0.0.2:80"),
            (",,,,,,,10.0.0.8:80,10.0.0.9:80", "10.0.0.8:80"),
            ("", ""),
        ] {
            let parsed: Vec<String> = parse_list(list).iter().map(ToString::to_string).collect();
            assert_eq!(parsed.join(" "), expected, "{list}");
        }
    }
}
