//! The directives of snippets, as filters and rules. Any other directive is an error, since it may protect.
//!
//! [`block`] reads one context, and [`rewrite_module`] the directives that run for each request. A block without
//! conditions becomes filters that Envoy has too.

mod auth_snippet;
mod block;
mod cookie_flags;
mod nested_locations;
mod rewrite_module;
mod sub_filter;

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::ingress::snippet::{self, Directive as Source};
use portcullis_api::ingress::{Annotation, ConfigKey};
use portcullis_model::{Action, AuthorizationRule, ClientHeader, Directive, HeaderName, Hostname};

pub(super) use self::auth_snippet::{auth_headers, empty_variables};
use self::block::{BlockReader, Context};
use self::nested_locations::Precedence;
pub(super) use self::rewrite_module::{as_compared, is_comparable, rewrite, with_groups};
use self::sub_filter::SubFilters;
use super::compression::CodingSettings;
use super::headers::HeaderSettings;
use super::paths::Location;
use super::reader::{AnnotationReader, Setting};
use super::request_limits::RequestLimit;
use super::{geo_ip, maps};
use crate::base::causes::INGRESS_TUNING_IGNORED;
use crate::base::validator::Validator;

/// The most directives of a snippet, with those in its blocks.
const MAX_DIRECTIVES: usize = 128;

/// The directives that tune what the proxy does not have.
const TUNING: &str = "chunked_transfer_encoding client_body_buffer_size client_header_buffer_size etag \
    gzip_buffers gzip_comp_level gzip_http_version gzip_proxied gzip_vary \
    large_client_header_buffers limit_req_log_level log_not_found proxy_buffer_size proxy_buffering proxy_buffers proxy_busy_buffers_size \
    proxy_cache_bypass proxy_http_version proxy_request_buffering proxy_ssl_server_name server_tokens \
    fastcgi_buffer_size fastcgi_buffers map_hash_bucket_size map_hash_max_size proxy_headers_hash_bucket_size \
    proxy_headers_hash_max_size proxy_max_temp_file_size sendfile server_names_hash_bucket_size tcp_nodelay tcp_nopush \
    types_hash_max_size variables_hash_bucket_size variables_hash_max_size";

/// The other directives that neither route nor protect.
const HARMLESS: &str = "access_log client_body_timeout client_header_timeout error_log expires grpc_read_timeout \
    grpc_send_timeout gzip gzip_min_length gzip_types keepalive_timeout proxy_connect_timeout proxy_read_timeout proxy_send_timeout send_timeout \
    charset charset_types keepalive_requests override_charset proxy_ignore_headers proxy_no_cache source_charset";

/// The request headers that the proxy sets by itself.
const ORDINARY_HEADERS: &str = "connection host upgrade x-forwarded-for x-forwarded-host x-forwarded-port x-forwarded-proto \
    x-real-ip x-scheme";

/// The directives of a server or a location.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Snippet {
    pub(super) headers: HeaderSettings,
    pub(super) addresses: Vec<AuthorizationRule>,
    /// The methods of `limit_except`, and the rules for all others.
    pub(super) limit_except: Option<(Vec<Arc<str>>, Vec<AuthorizationRule>)>,
    pub(super) request_limits: Vec<RequestLimit>,
    /// `limit_req_status`.
    pub(super) limit_status: Option<u16>,
    /// The `real_ip_header` of a server, unless the listener reads the same.
    pub(super) client_header: Option<ClientHeader>,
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
pub(super) fn configuration(reader: &mut AnnotationReader<'_>, mut snippet: Snippet) -> Snippet {
    let blocks = blocks(reader, Annotation::ConfigurationSnippet, ConfigKey::LocationSnippet);
    read(reader, &blocks, Context::Path, &mut snippet);
    let edits = snippet.headers.take_response_edits();
    snippet.directives.splice(..0, edits.into_iter().map(Directive::Response));
    snippet
}

/// The `server-snippet` of the Ingress and of the ConfigMap, after what they inherit from the `http-snippet`.
pub(super) fn server(reader: &mut AnnotationReader<'_>) -> Snippet {
    let mut blocks = blocks(reader, Annotation::ServerSnippet, ConfigKey::ServerSnippet);
    let inherited = &reader.class.http_snippet.inherited;
    if let Some(at) = reader.config(ConfigKey::HttpSnippet).filter(|_| !inherited.is_empty()) {
        blocks.insert(0, (at, inherited.clone()));
    }
    let mut snippet = Snippet::default();
    reader.uses.is_in_server = true;
    read(reader, &blocks, Context::Server, &mut snippet);
    reader.uses.is_in_server = false;
    // Other Ingresses of the host run its directives too.
    define_variables(reader, &mut snippet);
    snippet
}

/// Adds the directives for the GeoIP and `map` variables that have been used since the last call.
pub(super) fn define_variables(reader: &mut AnnotationReader<'_>, snippet: &mut Snippet) {
    snippet.directives.splice(..0, maps::take_directives(reader));
    snippet.directives.extend(geo_ip::take_directives(reader));
}

/// The directives of an annotation and of a key, each with its source. Also declares the variables that they set.
fn blocks<'a>(
    reader: &mut AnnotationReader<'a>,
    annotation: Annotation,
    key: ConfigKey,
) -> Vec<(Setting<'a>, Vec<Source>)> {
    let mut blocks = Vec::new();
    if let Some(at) = reader.get(annotation)
        && let Some(block) = parse(reader, &at, false)
    {
        blocks.push((at, block));
    }
    if let Some(at) = reader.config(key)
        && let Some(block) = parse(reader, &at, true)
    {
        blocks.push((at, block));
    }
    for (_, block) in &blocks {
        reader.variables.extend(declared_variables(block));
    }
    blocks
}

fn read(
    reader: &mut AnnotationReader<'_>,
    blocks: &[(Setting<'_>, Vec<Source>)],
    context: Context,
    snippet: &mut Snippet,
) {
    for (at, block) in blocks {
        BlockReader { reader, at, context, snippet }.read(block);
    }
    if let Some((at, _)) = blocks.first() {
        BlockReader { reader, at, context, snippet }.finish();
    }
}

fn parse(reader: &mut AnnotationReader<'_>, at: &Setting<'_>, is_global: bool) -> Option<Vec<Source>> {
    if !is_global && !reader.is_configured(ConfigKey::AllowSnippetAnnotations, false) {
        return reader.invalid(at, "the class's ConfigMap does not set allow-snippet-annotations");
    }
    let block = reader.valid(at, snippet::parse(at.text))?;
    if all_directives(&block).len() > MAX_DIRECTIVES {
        return reader.invalid(at, format_args!("it has more than {MAX_DIRECTIVES} directives"));
    }
    Some(block)
}

/// The directives of a block, with those of the blocks in it.
fn all_directives(block: &[Source]) -> Vec<&Source> {
    let mut all = Vec::new();
    let mut pending = Vec::from_iter(block);
    while let Some(directive) = pending.pop() {
        pending.extend(directive.block.iter().flatten());
        all.push(directive);
    }
    all
}

/// The variables that a block sets.
fn declared_variables(block: &[Source]) -> Vec<Arc<str>> {
    let declared = |directive: &Source| match *words(directive) {
        ["set" | "auth_request_set", name, _] => rewrite_module::variable_name(name),
        _ => None,
    };
    all_directives(block).into_iter().filter_map(declared).collect()
}

/// Whether a text is a snippet that only tunes nginx or sets ordinary headers, also within locations.
pub(super) fn protects_nothing(text: &str) -> bool {
    snippet::parse(text).is_ok_and(|block| block.iter().all(is_harmless))
}

fn is_harmless(directive: &Source) -> bool {
    let words = words(directive);
    let is_in = |list: &str, name: &str| list.split(' ').any(|known| known.eq_ignore_ascii_case(name));
    match (&*words, &directive.block) {
        _ if words.iter().any(|word| snippet::PROTECTING_DIRECTIVES.contains(word)) => false,
        (["location", ..], Some(block)) => block.iter().all(is_harmless),
        // Any other header may be one that the backend trusts, and that the client must not supply.
        (["proxy_set_header", name, _], None) => is_in(ORDINARY_HEADERS, name),
        (["add_header" | "more_set_headers" | "client_max_body_size", ..], None) => true,
        ([name, ..], None) => is_in(TUNING, name) || is_in(HARMLESS, name),
        _ => false,
    }
}

pub(super) fn words(directive: &Source) -> Vec<&str> {
    directive.words.iter().map(String::as_str).collect()
}

/// Reports a directive that has no filter. `None` if that is an error.
pub(super) fn report_other(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    directive: &Source,
) -> Option<()> {
    let name = directive.words.first().map_or("", String::as_str);
    let has_swallowed = words(directive).iter().any(|word| snippet::PROTECTING_DIRECTIVES.contains(word));
    let is_simple = directive.block.is_none() && !has_swallowed;
    let is_in = |list: &str| is_simple && list.split(' ').any(|known| known == name);
    if is_in(TUNING) {
        validator.report(&INGRESS_TUNING_IGNORED, path, format_args!("the directive {name} is not needed"));
    } else if is_in(HARMLESS) {
        validator.partly_ignored(path, format_args!("the directive {name} has no effect"));
    } else if is_simple && name.starts_with("proxy_cache") {
        let problem = format_args!("the directive {name} has no effect: requests are served without a cache");
        validator.partly_ignored(path, problem);
    } else {
        return validator.invalid(path, format_args!("this use of the directive {name:?} is not supported"));
    }
    Some(())
}
