//! The directives of snippets, as filters and rules. Any other directive is an error, since it may protect.
//!
//! [`block`] reads one context, and [`rewrite_module`] the directives that run for each request. A block without
//! conditions becomes filters that Envoy has too.

mod block;
mod nested_locations;
mod rewrite_module;
mod sub_filter;

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::ingress::snippet::{self, Directive as Source};
use portcullis_api::ingress::{Annotation, ConfigKey};
use portcullis_model::{Action, AuthorizationRule, Directive, HeaderName, Hostname};

use self::block::{BlockReader, Context};
use self::nested_locations::Precedence;
pub(super) use self::rewrite_module::rewrite;
use self::sub_filter::SubFilters;
use super::compression::CodingSettings;
use super::geo_ip;
use super::headers::HeaderSettings;
use super::paths::Location;
use super::reader::{AnnotationReader, Setting};
use crate::base::causes::INGRESS_TUNING_IGNORED;

/// The most directives of a snippet, with those in its blocks.
const MAX_DIRECTIVES: usize = 128;

/// The directives that tune what the proxy does not have.
const TUNING: &str = "chunked_transfer_encoding client_body_buffer_size client_header_buffer_size etag \
    gzip_buffers gzip_comp_level gzip_http_version gzip_proxied gzip_vary \
    large_client_header_buffers log_not_found proxy_buffer_size proxy_buffering proxy_buffers proxy_busy_buffers_size \
    proxy_cache_bypass proxy_http_version proxy_request_buffering proxy_ssl_server_name server_tokens";

/// The other directives that neither route nor protect.
const HARMLESS: &str = "access_log client_body_timeout client_header_timeout error_log expires grpc_read_timeout \
    grpc_send_timeout gzip gzip_min_length gzip_types keepalive_timeout proxy_connect_timeout proxy_read_timeout proxy_send_timeout send_timeout";

/// The directives of a server or a location.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Snippet {
    pub(super) headers: HeaderSettings,
    pub(super) addresses: Vec<AuthorizationRule>,
    /// The methods of `limit_except`, and the rules for all others.
    pub(super) limit_except: Option<(Vec<Arc<str>>, Vec<AuthorizationRule>)>,
    /// What only the native engine can run.
    pub(super) directives: Vec<Directive>,
    pub(super) sub_filters: SubFilters,
    pub(super) gzip: CodingSettings,
    /// `access_log off`.
    pub(super) skips_access_log: bool,
    /// An unconditional `return`, or `proxy_pass`.
    pub(super) action: Option<Action>,
    /// In bytes. Zero is no limit.
    pub(super) body_limit: Option<u64>,
    pub(super) auth_variables: Vec<(Arc<str>, HeaderName)>,
    pub(super) error_pages: Vec<(Vec<u16>, ErrorTarget)>,
    pub(super) intercepts_errors: Option<bool>,
    pub(super) backend_name: Option<Hostname>,
    pub(super) locations: Vec<(Location, Snippet)>,
    /// Until the whole snippet has been read, when they join `directives`.
    pub(super) nested_locations: Vec<(Precedence, Directive)>,
    pub(super) named_locations: BTreeMap<String, Vec<Directive>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ErrorTarget {
    Redirect(Directive),
    Named(String),
}

/// Adds the ConfigMap's `location-snippet` and `configuration-snippet` to what the other annotations set.
pub(super) fn configuration(reader: &mut AnnotationReader<'_>, snippet: Snippet) -> Snippet {
    let sources = [
        (reader.get(Annotation::ConfigurationSnippet), false),
        (reader.config(ConfigKey::LocationSnippet), true),
    ];
    read(reader, sources, Context::Path, snippet)
}

/// The `server-snippet` of the Ingress and of the ConfigMap.
pub(super) fn server(reader: &mut AnnotationReader<'_>) -> Snippet {
    let sources =
        [(reader.get(Annotation::ServerSnippet), false), (reader.config(ConfigKey::ServerSnippet), true)];
    let mut snippet = read(reader, sources, Context::Server, Snippet::default());
    // Other Ingresses of the host run its directives too.
    snippet.directives.extend(geo_ip::take_directives(reader));
    snippet
}

fn read(
    reader: &mut AnnotationReader<'_>,
    sources: [(Option<Setting<'_>>, bool); 2],
    context: Context,
    mut snippet: Snippet,
) -> Snippet {
    let parsed = sources.map(|(at, is_global)| Some((parse(reader, at.as_ref()?, is_global)?, at?)));
    for (block, at) in parsed.iter().flatten() {
        BlockReader { reader, at, context, snippet: &mut snippet }.read(block);
    }
    if let Some((_, at)) = parsed.iter().flatten().next() {
        BlockReader { reader, at, context, snippet: &mut snippet }.finish();
    }
    snippet
}

/// The headers that `auth-snippet` sets.
pub(super) fn auth_headers(
    reader: &mut AnnotationReader<'_>,
    at: &Setting<'_>,
    is_global: bool,
) -> Option<Vec<(String, String)>> {
    let mut headers = Vec::new();
    for directive in parse(reader, at, is_global)? {
        match (&*words(&directive), &directive.block) {
            (&["proxy_set_header", name, value], None) => headers.push((name.to_owned(), value.to_owned())),
            _ => other(reader, at, &directive)?,
        }
    }
    Some(headers)
}

/// Also declares the variables that it sets.
fn parse(reader: &mut AnnotationReader<'_>, at: &Setting<'_>, is_global: bool) -> Option<Vec<Source>> {
    if !is_global && !reader.is_configured(ConfigKey::AllowSnippetAnnotations, false) {
        return reader.invalid(at, "the class's ConfigMap does not set allow-snippet-annotations");
    }
    let block = reader.valid(at, snippet::parse(at.text))?;
    let (mut pending, mut count) = (Vec::from_iter(&block), 0);
    while let Some(directive) = pending.pop() {
        pending.extend(directive.block.iter().flatten());
        count += 1;
        if let ["set" | "auth_request_set", name, _] = *words(directive) {
            reader.variables.extend(rewrite_module::variable_name(name));
        }
    }
    if count > MAX_DIRECTIVES {
        return reader.invalid(at, format_args!("it has more than {MAX_DIRECTIVES} directives"));
    }
    Some(block)
}

fn words(directive: &Source) -> Vec<&str> {
    directive.words.iter().map(String::as_str).collect()
}

fn other(reader: &mut AnnotationReader<'_>, at: &Setting<'_>, directive: &Source) -> Option<()> {
    let name = directive.words.first().map_or("", String::as_str);
    let has_swallowed = words(directive).iter().any(|word| snippet::PROTECTING_DIRECTIVES.contains(word));
    let is_in = |list: &str| {
        directive.block.is_none() && !has_swallowed && list.split(' ').any(|known| known == name)
    };
    if is_in(TUNING) {
        reader.validator.report(
            &INGRESS_TUNING_IGNORED,
            &at.path,
            format_args!("the directive {name} is not needed"),
        );
    } else if is_in(HARMLESS) {
        reader.validator.partly_ignored(&at.path, format_args!("the directive {name} has no effect"));
    } else {
        return reader.invalid(at, format_args!("this use of the directive {name:?} is not supported"));
    }
    Some(())
}
