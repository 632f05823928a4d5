//! The filters that buffer or transform bodies.

use std::sync::Arc;
use std::time::Duration;

use portcullis_model::{
    BandwidthLimit, BodyLimit, BodyRewrite, Compression, Compressor, ContentCoding, Directive, Directives,
    EncoderOptions, EncoderStrategy, Filter, IngressProxying, LuaScript, RequestBuffer, ResponseEdit,
    RuleOptions, ScriptAccess, Template, TemplatePart,
};

use super::{both_heads, filtered, header_name, text};
use crate::case::{Body, Case, FEW_REQUESTS, HeldAt, Message, Protocol};

/// The length of a buffered body. It is just above a power of two, where a vector that doubles wastes the most.
pub(super) const BUFFERED_BYTES: usize = (512 << 10) + 1000;

fn page(body: Body) -> Message {
    Message::new(body).header("content-type", "text/html")
}

/// The clients send the start of a body, which stays in the proxy.
fn incomplete_upload(case: Case) -> Case {
    Case { held_at: HeldAt::Proxy, ..case }.named("incomplete upload").upload(Body::Start(BUFFERED_BYTES))
}

/// The clients send a whole body, and the backend reads none of it.
fn unread_upload(case: Case) -> Case {
    case.named("buffered upload unread").upload(Body::Whole(BUFFERED_BYTES))
}

pub(super) fn compression() -> Vec<Case> {
    let highest = EncoderOptions {
        level: Some(EncoderOptions::MAX_LEVEL),
        window_bits: Some(EncoderOptions::MAX_WINDOW_BITS),
        input_block_bits: Some(EncoderOptions::MAX_INPUT_BLOCK_BITS),
        ..EncoderOptions::default()
    };

    let mut cases = Vec::new();
    for coding in [ContentCoding::Gzip, ContentCoding::Brotli, ContentCoding::Zstd] {
        let mut tuned = highest;
        if coding == ContentCoding::Zstd {
            tuned.strategy = Some(EncoderStrategy::Lazy2);
        }
        let default = compressed(coding, EncoderOptions::default());
        cases.push(stalled_page(default.clone()));
        cases.push(Case { requests: 2, ..stalled_page(compressed(coding, tuned).named("highest settings")) });
        cases.push(Case {
            requests: 4,
            ..default.named("unread response").unread_response(page(Body::Endless))
        });
    }
    cases
}

fn compressed(coding: ContentCoding, options: EncoderOptions) -> Case {
    let compressor = Compressor { options, ..Compressor::new(coding, Compression::DEFAULT_MIN_LENGTH) };
    let mut case = filtered(Filter::Compression(vec![compressor].into())).named(&format!("{coding:?}"));
    case.expected_header = Some(format!("content-encoding: {}", coding.token()));
    // The encoders of gzip and Brotli are written in Rust.
    case.uses_malloc = coding == ContentCoding::Zstd;
    case.header("accept-encoding", coding.token())
}

/// The backend stalls after more than an encoder's default window. Encoding is slow in a debug build, so the requests
/// are few.
fn stalled_page(case: Case) -> Case {
    let case = Case { requests: 4, held_at: HeldAt::ReadResponse, ..case };
    case.named("stalled backend").responding(200, page(Body::Start(400 << 10)))
}

pub(super) fn request_buffer() -> Vec<Case> {
    let case = filtered(Filter::RequestBuffer(RequestBuffer { limit: 1 << 20 }));
    vec![incomplete_upload(case.clone()), unread_upload(case)]
}

pub(super) fn body_limit() -> Vec<Case> {
    let case = filtered(Filter::BodyLimit(BodyLimit { limit: 1 << 40 }));
    vec![case.clone(), case.named("unread upload").upload(Body::Start(1 << 30))]
}

pub(super) fn bandwidth_limit() -> Vec<Case> {
    let limited = |request, response| {
        filtered(Filter::BandwidthLimit(BandwidthLimit { request, response, trailer_prefix: None }))
    };
    vec![
        limited(Some(1), None).named("slowed upload").upload(Body::Endless),
        limited(None, Some(1)).named("slowed response").unread_response(Message::new(Body::Endless)),
    ]
}

pub(super) fn directives() -> Vec<Case> {
    let variable = Template(vec![TemplatePart::Variable("target".into())]);
    let location = vec![
        Directive::Set("target".into(), Template(vec![TemplatePart::Target])),
        Directive::Response(ResponseEdit::Set(header_name("x-target"), variable)),
    ];
    let mut cases =
        both_heads(filtered(Filter::Directives(Arc::new(Directives { location, ..Directives::default() }))));

    let replacements = vec![("w1".into(), text("a longer replacement"))];
    let body = BodyRewrite { replacements, once: false, media_types: vec!["text/html".into()] };
    let mut rewrite =
        filtered(Filter::Directives(Arc::new(Directives { body: Some(body), ..Directives::default() })));
    rewrite.expected_header = Some("transfer-encoding: chunked".to_owned());
    cases.push(rewrite.named("rewritten response unread").unread_response(page(Body::Endless)));
    cases
}

/// `mlua` gives LuaJIT the Rust allocator, so a script's memory is counted.
pub(super) fn lua() -> Vec<Case> {
    let script = |source: &str| {
        let access = ScriptAccess::default();
        let script = LuaScript { name: "script".into(), source: source.into(), context: None, access };
        Case { outlives_clients: true, ..filtered(Filter::Lua(Arc::new(script))) }
    };
    let edits_heads = script(
        "function envoy_on_request(handle) handle:headers():add('x-lua', 'a') end
         function envoy_on_response(handle) handle:headers():add('x-lua', 'b') end",
    );
    let reads_request = script("function envoy_on_request(handle) handle:body():getBytes(0, 1) end");
    let keeps_string = script(
        "local calls = 0
         function envoy_on_request(handle)
           calls = calls + 1
           local kept = string.rep('x', 200000) .. calls
           handle:body()
           handle:headers():add('x-kept', #kept)
         end",
    );
    let reads_response = script("function envoy_on_response(handle) handle:body():length() end");

    let mut cases = both_heads(edits_heads);
    cases.extend([
        incomplete_upload(reads_request.clone()),
        unread_upload(reads_request),
        Case { held_at: HeldAt::Proxy, ..keeps_string }.named("suspended with 200 KB").upload(Body::Start(1)),
        Case { requests: FEW_REQUESTS, ..reads_response }
            .named("incomplete response")
            .responding(200, page(Body::Start(BUFFERED_BYTES))),
    ]);
    cases
}

pub(super) fn grpc_web() -> Vec<Case> {
    let call = |content_type: &str| {
        let mut case = Case::new(content_type).header("content-type", content_type);
        case.edit_gateway = |gateway| gateway.client_options(|options| options.grpc_web = true);
        case.backend.protocol = Protocol::Http2;
        case
    };
    let binary = call("application/grpc-web");
    let text = call("application/grpc-web-text");
    let response = Message::new(Body::Start(1 << 30)).header("content-type", "application/grpc");
    vec![
        binary.named("unread upload").upload(Body::Endless),
        incomplete_upload(text.clone()),
        text.named("unread response").upload(Body::Whole(0)).unread_response(response),
    ]
}

/// An Ingress buffers a body of unknown length, and spools what exceeds its buffer.
pub(super) fn unsized_body() -> Vec<Case> {
    let mut case = Case::new("unsized body");
    case.edit_rule = |rule| {
        let proxying = IngressProxying {
            read_timeout: Duration::from_secs(600),
            send_timeout: Duration::from_secs(600),
            buffers_bodies: true,
            mirrors_bodies: true,
        };
        rule.options = Some(RuleOptions { proxying: Some(proxying), ..RuleOptions::default() }.into());
    };

    let limit = IngressProxying::MAX_BUFFER_BYTES as usize;
    let upload = |state, length| Case {
        requests: 2,
        held_at: HeldAt::Proxy,
        ..case.clone().named(state).upload(Body::Start(length))
    };
    vec![
        upload("full buffer", limit - 1000),
        upload("spooled", limit + BUFFERED_BYTES),
        incomplete_upload(case),
    ]
}
