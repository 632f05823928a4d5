//! The processor of these tests. The request header `x-do` holds its instructions, separated by spaces:
//!
//! - `PART=fail`, `end`, `hang`, `deny` or `confuse`: what it does in place of its reply to a part, such as
//!   `request_body`.
//! - `PART+NAME=VALUE`, `PART,NAME=VALUE`, `PART-NAME`: sets, appends or removes a header in that reply.
//! - `PART>TEXT`: replaces the body. Without this, it puts a body in upper case.
//! - `buffer`, `trailers`: changes the mode.
//! - `NAMESPACE/KEY#NUMBER`: writes metadata. `quota`: writes a limit of 42 per hour.
//!
//! It adds its name to `x-processors` in both directions, and reports what it has been sent in `x-seen`,
//! `x-attributes` and `x-metadata`.

use std::collections::{BTreeMap, HashMap};
use std::sync::mpsc::Sender;

use envoy_types::pb::envoy::config::core::v3::{HeaderMap, HeaderValue, HeaderValueOption};
use envoy_types::pb::envoy::extensions::filters::http::ext_proc::v3::ProcessingMode;
use envoy_types::pb::envoy::extensions::filters::http::ext_proc::v3::processing_mode::{
    BodySendMode, HeaderSendMode,
};
use envoy_types::pb::envoy::service::ext_proc::v3::body_mutation::Mutation;
use envoy_types::pb::envoy::service::ext_proc::v3::common_response::ResponseStatus;
use envoy_types::pb::envoy::service::ext_proc::v3::processing_request::Request;
use envoy_types::pb::envoy::service::ext_proc::v3::processing_response::Response;
use envoy_types::pb::envoy::service::ext_proc::v3::{
    BodyMutation, BodyResponse, CommonResponse, HeaderMutation, HeadersResponse, HttpBody, ImmediateResponse,
    ProcessingRequest, ProcessingResponse, ProtocolConfiguration, StreamedBodyResponse, TrailersResponse,
};
use envoy_types::pb::envoy::r#type::v3::HttpStatus;
use envoy_types::pb::google::protobuf::value::Kind;
use envoy_types::pb::google::protobuf::{BoolValue, Struct, Value};
use portcullis_e2e::manifests;
use portcullis_testkit::ext_proc::{self, Reaction};

/// Starts a processor, and returns its Service. In shadow mode it sends `observed` what it saw of each request.
pub(super) fn service(name: &'static str, observed: Option<Sender<String>>) -> String {
    let address = ext_proc::spawn(move || {
        let mut call = Call { name, observed: observed.clone(), ..Call::default() };
        move |message| call.react(&message)
    });
    manifests::service(name, address.port())
}

#[derive(Default)]
struct Call {
    name: &'static str,
    observed: Option<Sender<String>>,
    instructions: String,
    protocol: ProtocolConfiguration,
    /// The parts so far. The chunks of a body count as one.
    seen: Vec<&'static str>,
    /// In full-duplex mode, the reply to the headers waits for the whole body.
    withheld: Option<ProcessingResponse>,
    body: Vec<u8>,
}

impl Call {
    fn react(&mut self, message: &ProcessingRequest) -> Reaction {
        self.protocol = message.protocol_config.unwrap_or(self.protocol);
        let request = message.request.clone().unwrap();
        let part = part_name(&request);
        if self.seen.last() != Some(&part) {
            self.seen.push(part);
        }
        if let Request::RequestHeaders(headers) = &request {
            self.instructions = header(headers.headers.as_ref(), "x-do");
        }
        let failure = self.arguments(part, '=').next().map(str::to_owned);
        match failure.as_deref() {
            Some("fail") => Reaction::Fail,
            Some("end") => Reaction::End,
            Some("hang") => Reaction::Send(Vec::new()),
            Some("deny") => Reaction::Send(vec![reply(Response::ImmediateResponse(denial()))]),
            Some("confuse") => {
                Reaction::Send(vec![reply(Response::ResponseTrailers(TrailersResponse::default()))])
            }
            _ if message.observability_mode => self.observe(request),
            _ => Reaction::Send(self.replies(part, request, message)),
        }
    }

    fn observe(&mut self, request: Request) -> Reaction {
        if let Request::RequestBody(body) = request {
            self.body.extend(body.body);
        } else if let Request::ResponseHeaders(_) = request {
            let report = format!("{}: {}", self.seen.join(" "), String::from_utf8_lossy(&self.body));
            self.observed.as_ref().unwrap().send(report).unwrap();
        }
        Reaction::Send(vec![reply(Response::ImmediateResponse(denial()))])
    }

    fn replies(
        &mut self,
        part: &str,
        request: Request,
        message: &ProcessingRequest,
    ) -> Vec<ProcessingResponse> {
        let mode = if part.starts_with("request") {
            self.protocol.request_body_mode()
        } else {
            self.protocol.response_body_mode()
        };
        let is_duplex = mode == BodySendMode::FullDuplexStreamed;
        match request {
            Request::RequestHeaders(headers) | Request::ResponseHeaders(headers) => {
                self.withheld = Some(self.headers_reply(part, headers.headers.as_ref(), message));
                self.withheld.take_if(|_| !is_duplex || headers.end_of_stream).into_iter().collect()
            }
            Request::RequestBody(body) | Request::ResponseBody(body) if is_duplex => {
                self.body.extend(body.body);
                if body.end_of_stream { self.duplex_replies(part, true) } else { Vec::new() }
            }
            Request::RequestBody(body) | Request::ResponseBody(body) => vec![self.body_reply(part, &body)],
            Request::RequestTrailers(trailers) | Request::ResponseTrailers(trailers) => {
                let mut mutation = self.header_mutation(part);
                mutation.set_headers.push(option(
                    "x-saw",
                    &header(trailers.trailers.as_ref(), "x-sum"),
                    false,
                ));
                let of = if part == "request_trailers" {
                    Response::RequestTrailers
                } else {
                    Response::ResponseTrailers
                };
                let mut replies = if is_duplex { self.duplex_replies(part, false) } else { Vec::new() };
                replies.push(reply(of(TrailersResponse { header_mutation: Some(mutation) })));
                replies
            }
        }
    }

    fn headers_reply(
        &self,
        part: &str,
        headers: Option<&HeaderMap>,
        message: &ProcessingRequest,
    ) -> ProcessingResponse {
        let mut mutation = self.header_mutation(part);
        let pseudo_headers =
            [":method", ":scheme", ":authority", ":path", ":status"].map(|name| header(headers, name));
        let metadata = message.metadata_context.clone().unwrap_or_default().filter_metadata;
        mutation.set_headers.extend([
            option("x-processors", self.name, true),
            option("x-pseudo-headers", pseudo_headers.join(" ").trim(), false),
            option("x-seen", &self.seen.join(" "), false),
            option("x-attributes", &describe(&message.attributes), false),
            option("x-metadata", &describe(&metadata), false),
        ]);
        let body = self.arguments(part, '>').next().map(|text| Mutation::Body(text.into()));
        let status =
            if body.is_some() { ResponseStatus::ContinueAndReplace } else { ResponseStatus::Continue };
        let response = Some(CommonResponse { status: status.into(), ..common(mutation, body) });
        let of = if part == "request_headers" { Response::RequestHeaders } else { Response::ResponseHeaders };
        ProcessingResponse {
            mode_override: self.mode_override(),
            dynamic_metadata: Some(self.metadata(part)),
            ..reply(of(HeadersResponse { response }))
        }
    }

    fn body_reply(&self, part: &str, body: &HttpBody) -> ProcessingResponse {
        let replacement =
            self.arguments(part, '>').next().map_or_else(|| body.body.to_ascii_uppercase(), Vec::from);
        body_reply(part, common(self.header_mutation(part), Some(Mutation::Body(replacement))))
    }

    /// The reply to the headers, and the body in upper case and in chunks of 1,000 bytes, followed by `!`.
    fn duplex_replies(&mut self, part: &str, end_of_stream: bool) -> Vec<ProcessingResponse> {
        let body = std::mem::take(&mut self.body).to_ascii_uppercase();
        let chunks = body.chunks(1000).map(|chunk| (chunk, false)).chain([(&b"!"[..], end_of_stream)]);
        let chunks = chunks.map(|(chunk, end_of_stream)| {
            let chunk =
                StreamedBodyResponse { body: chunk.into(), end_of_stream, ..StreamedBodyResponse::default() };
            body_reply(part, common(HeaderMutation::default(), Some(Mutation::StreamedResponse(chunk))))
        });
        self.withheld.take().into_iter().chain(chunks).collect()
    }

    /// What follows `PART` and this sign in the instructions.
    fn arguments<'c>(&'c self, part: &'c str, sign: char) -> impl Iterator<Item = &'c str> {
        self.instructions.split(' ').filter_map(move |word| word.strip_prefix(part)?.strip_prefix(sign))
    }

    fn header_mutation(&self, part: &str) -> HeaderMutation {
        let options = [('+', false), (',', true)].into_iter().flat_map(|(sign, append)| {
            let pairs = self.arguments(part, sign).map(|pair| pair.split_once('=').unwrap());
            pairs.map(move |(name, value)| option(name, &value.replace("\\n", "\n"), append))
        });
        HeaderMutation {
            set_headers: options.collect(),
            remove_headers: self.arguments(part, '-').map(Into::into).collect(),
        }
    }

    fn mode_override(&self) -> Option<ProcessingMode> {
        let (buffered, send) = (BodySendMode::Buffered.into(), HeaderSendMode::Send.into());
        self.instructions.split(' ').find_map(|word| match word {
            "buffer" => Some(ProcessingMode { request_body_mode: buffered, ..ProcessingMode::default() }),
            "trailers" => Some(ProcessingMode {
                request_trailer_mode: send,
                response_trailer_mode: send,
                ..ProcessingMode::default()
            }),
            _ => None,
        })
    }

    /// The namespace `late` is written with the response, and the others with the request.
    fn metadata(&self, part: &str) -> Struct {
        let entry = |key: &str, kind| (key.to_owned(), Value { kind: Some(kind) });
        let namespaces = self.instructions.split(' ').filter_map(|word| {
            let ((namespace, _), (path, number)) = word.split_once('/').zip(word.split_once('#'))?;
            let fields = [entry(&path[namespace.len() + 1..], Kind::NumberValue(number.parse().ok()?))];
            let entries = object(fields);
            ((namespace == "late") == (part == "response_headers")).then(|| entry(namespace, entries))
        });
        let unit = entry("unit", Kind::StringValue("HOUR".to_owned()));
        let limit = object([entry("requests_per_unit", Kind::NumberValue(42.0)), unit]);
        let quota = (self.instructions == "quota").then(|| entry("early", object([entry("limit", limit)])));
        Struct { fields: namespaces.chain(quota).collect() }
    }
}

fn object(entries: impl IntoIterator<Item = (String, Value)>) -> Kind {
    Kind::StructValue(Struct { fields: entries.into_iter().collect() })
}

fn part_name(request: &Request) -> &'static str {
    match request {
        Request::RequestHeaders(_) => "request_headers",
        Request::RequestBody(_) => "request_body",
        Request::RequestTrailers(_) => "request_trailers",
        Request::ResponseHeaders(_) => "response_headers",
        Request::ResponseBody(_) => "response_body",
        Request::ResponseTrailers(_) => "response_trailers",
    }
}

fn header(headers: Option<&HeaderMap>, name: &str) -> String {
    let found = headers.unwrap().headers.iter().find(|header| header.key == name);
    found.map_or_default(|header| String::from_utf8_lossy(&header.raw_value).into_owned())
}

#[expect(deprecated, reason = "Envoy's filter reads only `append`")]
fn option(name: &str, value: &str, append: bool) -> HeaderValueOption {
    let header = HeaderValue { key: name.to_owned(), raw_value: value.into(), ..HeaderValue::default() };
    HeaderValueOption {
        header: Some(header),
        append: Some(BoolValue { value: append }),
        ..HeaderValueOption::default()
    }
}

/// The entries of all namespaces, as sorted `key=value` pairs.
fn describe(namespaces: &HashMap<String, Struct>) -> String {
    let entries: BTreeMap<_, _> = namespaces.values().flat_map(|entries| &entries.fields).collect();
    let pairs = entries.into_iter().map(|(key, value)| match value.kind.as_ref().unwrap() {
        Kind::StringValue(text) => format!("{key}={text:?}"),
        Kind::NumberValue(number) => format!("{key}={number}"),
        other => format!("{key}={other:?}"),
    });
    pairs.collect::<Vec<_>>().join(" ")
}

fn reply(response: Response) -> ProcessingResponse {
    ProcessingResponse { response: Some(response), ..ProcessingResponse::default() }
}

fn body_reply(part: &str, response: CommonResponse) -> ProcessingResponse {
    let of = if part.starts_with("request") { Response::RequestBody } else { Response::ResponseBody };
    reply(of(BodyResponse { response: Some(response) }))
}

fn common(headers: HeaderMutation, body: Option<Mutation>) -> CommonResponse {
    let body_mutation = body.map(|mutation| BodyMutation { mutation: Some(mutation) });
    CommonResponse { header_mutation: Some(headers), body_mutation, ..CommonResponse::default() }
}

fn denial() -> ImmediateResponse {
    let headers =
        HeaderMutation { set_headers: vec![option("x-why", "policy", false)], remove_headers: Vec::new() };
    ImmediateResponse {
        status: Some(HttpStatus { code: 403 }),
        headers: Some(headers),
        body: "denied".into(),
        ..ImmediateResponse::default()
    }
}
