//! Translates *snippets*, the raw nginx configuration in annotations and ConfigMap keys, to filters and rules.
//!
//! A directive that we neither support nor know to be harmless is an error. It may be meant to *protect*, that is, to
//! restrict access, and so must not be skipped.
//!
//! [`block`] reads one block, such as a server or a location. [`rewrite_module`] reads the directives that run for each
//! request: `if`, `set`, `rewrite` and `return`. Only our own (*native*) engine can run those. So if a block's directives
//! are only fixed response headers and fixed `return`s, they are converted to filters and actions that Envoy has too.
//!
//! A `SnippetDirective` is a directive as it is written, and a `Directive` is one of the model. A parameter named
//! `setting` is the annotation or ConfigMap key that holds the snippet. Problems are reported there.

mod auth_snippet;
mod block;
mod cookie_flags;
mod nested_locations;
mod rewrite_module;
mod sub_filter;

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::ingress::snippet::{self, Directive as SnippetDirective};
use portcullis_api::ingress::{Annotation, ConfigKey};
use portcullis_model::{Action, AuthorizationRule, ClientHeader, Directive, HeaderName, Hostname};

pub(super) use self::auth_snippet::{auth_headers, empty_variables};
use self::block::{BlockReader, Context};
use self::nested_locations::Precedence;
pub(super) use self::rewrite_module::{encoded_for_comparison, is_comparable, parse_with_groups, rewrite};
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

/// The directives that tune internals of nginx which our proxy does not have. They are skipped with a note.
const TUNING: &str = "chunked_transfer_encoding client_body_buffer_size client_header_buffer_size etag \
    gzip_buffers gzip_comp_level gzip_http_version gzip_proxied gzip_vary \
    large_client_header_buffers limit_req_log_level log_not_found proxy_buffer_size proxy_buffering proxy_buffers proxy_busy_buffers_size \
    proxy_cache_bypass proxy_http_version proxy_request_buffering proxy_ssl_server_name server_tokens \
    fastcgi_buffer_size fastcgi_buffers map_hash_bucket_size map_hash_max_size proxy_headers_hash_bucket_size \
    proxy_headers_hash_max_size proxy_max_temp_file_size sendfile server_names_hash_bucket_size tcp_nodelay tcp_nopush \
    types_hash_max_size variables_hash_bucket_size variables_hash_max_size";

/// Further directives that neither route nor protect. Where we do not support them, they are skipped with a warning.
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
    /// The methods that `limit_except` lists, and its `allow` and `deny` rules, which apply to all other methods.
    pub(super) limit_except: Option<(Vec<Arc<str>>, Vec<AuthorizationRule>)>,
    pub(super) request_limits: Vec<RequestLimit>,
    /// The value of `limit_req_status`.
    pub(super) limit_status: Option<u16>,
    /// The header that a server's `real_ip_header` names. `None` if the listener already reads that header.
    pub(super) client_header: Option<ClientHeader>,
    /// The directives that run for each request. All need the native engine, except simple edits of the response
    /// (`Directive::is_basic_edit`).
    pub(super) directives: Vec<Directive>,
    pub(super) sub_filters: SubFilters,
    pub(super) gzip: CodingSettings,
    /// Whether the block has `access_log off`.
    pub(super) skips_access_log: bool,
    /// An unconditional `return`, or `proxy_pass`.
    pub(super) action: Option<Action>,
    /// The limit on request bodies, in bytes. Zero is no limit.
    pub(super) body_limit: Option<u64>,
    /// The variables of `auth_request_set`, each with the header of the authentication service that gives its value.
    pub(super) auth_variables: Vec<(Arc<str>, HeaderName)>,
    pub(super) error_pages: Vec<(Vec<u16>, ErrorTarget)>,
    pub(super) intercepts_errors: Option<bool>,
    /// The value of `proxy_ssl_name`.
    pub(super) backend_name: Option<Hostname>,
    pub(super) locations: Vec<(Location, Snippet)>,
    /// The locations inside a path's snippet. They join `directives` once the whole snippet has been read.
    pub(super) nested_locations: Vec<(Precedence, Directive)>,
    pub(super) named_locations: BTreeMap<String, Vec<Directive>>,
}

/// Where an `error_page` leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ErrorTarget {
    Redirect(Directive),
    /// A named location of the server, such as `@errors`.
    Named(String),
}

/// Adds the `configuration-snippet` annotation and the ConfigMap's `location-snippet` to `snippet`, which holds what the
/// other annotations set for every path.
pub(super) fn configuration(reader: &mut AnnotationReader<'_>, mut snippet: Snippet) -> Snippet {
    let blocks = parse_snippets(reader, Annotation::ConfigurationSnippet, ConfigKey::LocationSnippet);
    read_blocks(reader, &blocks, Context::Path, &mut snippet);

    // The response headers of the ConfigMap's `add-headers` come first, so that the snippets can override them.
    let edits = snippet.headers.take_response_edits();
    snippet.directives.splice(..0, edits.into_iter().map(Directive::Response));
    snippet
}

/// Reads the server block: the directives inherited from the `http-snippet`, then the `server-snippet` of the Ingress and
/// that of the ConfigMap.
pub(super) fn server(reader: &mut AnnotationReader<'_>) -> Snippet {
    let mut blocks = parse_snippets(reader, Annotation::ServerSnippet, ConfigKey::ServerSnippet);
    let inherited = &reader.class.http_snippet.inherited;
    if let Some(setting) = reader.config(ConfigKey::HttpSnippet)
        && !inherited.is_empty()
    {
        blocks.insert(0, (setting, inherited.clone()));
    }

    let mut snippet = Snippet::default();
    reader.uses.is_in_server = true;
    read_blocks(reader, &blocks, Context::Server, &mut snippet);
    reader.uses.is_in_server = false;

    // These directives are also copied into the rules of the host's other Ingresses. So the server block must itself set
    // the GeoIP and `map` variables that it uses, and cannot rely on this Ingress's paths for that.
    define_variables(reader, &mut snippet);
    snippet
}

/// Adds the directives for the GeoIP and `map` variables that have been used since the last call.
pub(super) fn define_variables(reader: &mut AnnotationReader<'_>, snippet: &mut Snippet) {
    snippet.directives.splice(..0, maps::take_directives(reader));
    snippet.directives.extend(geo_ip::take_directives(reader));
}

/// Parses the snippets in an annotation and in a key of the ConfigMap. Returns each with its directives. Also declares the
/// variables that they set, so that a directive may use one that is set further down.
fn parse_snippets<'a>(
    reader: &mut AnnotationReader<'a>,
    annotation: Annotation,
    key: ConfigKey,
) -> Vec<(Setting<'a>, Vec<SnippetDirective>)> {
    let mut blocks = Vec::new();
    if let Some(setting) = reader.get(annotation)
        && let Some(block) = parse(reader, &setting, SnippetSource::Annotation)
    {
        blocks.push((setting, block));
    }
    if let Some(setting) = reader.config(key)
        && let Some(block) = parse(reader, &setting, SnippetSource::ConfigMap)
    {
        blocks.push((setting, block));
    }

    for (_, block) in &blocks {
        reader.variables.extend(declared_variables(block));
    }
    blocks
}

/// Reads several snippets into one `Snippet`. A problem of the combined block is reported at the first of them.
fn read_blocks(
    reader: &mut AnnotationReader<'_>,
    blocks: &[(Setting<'_>, Vec<SnippetDirective>)],
    context: Context,
    snippet: &mut Snippet,
) {
    for (setting, block) in blocks {
        BlockReader { reader, setting, context, snippet }.read(block);
    }
    if let Some((setting, _)) = blocks.first() {
        BlockReader { reader, setting, context, snippet }.finish();
    }
}

/// Where a snippet is written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SnippetSource {
    /// In an annotation of the Ingress, which the class must allow.
    Annotation,
    /// In the class's ConfigMap.
    ConfigMap,
}

/// Parses a snippet into directives. `None` after reporting that it is not allowed, malformed or too long.
fn parse(
    reader: &mut AnnotationReader<'_>,
    setting: &Setting<'_>,
    source: SnippetSource,
) -> Option<Vec<SnippetDirective>> {
    if source == SnippetSource::Annotation
        && !reader.is_on_in_config(ConfigKey::AllowSnippetAnnotations, false)
    {
        return reader.invalid(setting, "the class's ConfigMap does not set allow-snippet-annotations");
    }
    let block = reader.valid(setting, snippet::parse(setting.text))?;
    if all_directives(&block).len() > MAX_DIRECTIVES {
        return reader.invalid(setting, format_args!("it has more than {MAX_DIRECTIVES} directives"));
    }
    Some(block)
}

/// The directives of a block, with those of the blocks in it.
fn all_directives(block: &[SnippetDirective]) -> Vec<&SnippetDirective> {
    let mut all = Vec::new();
    let mut pending = Vec::from_iter(block);
    while let Some(directive) = pending.pop() {
        pending.extend(directive.block.as_deref().unwrap_or_default());
        all.push(directive);
    }
    all
}

/// The variables that a block sets.
fn declared_variables(block: &[SnippetDirective]) -> Vec<Arc<str>> {
    let declared_variable = |directive: &SnippetDirective| match *words(directive) {
        ["set" | "auth_request_set", name, _] => rewrite_module::variable_name(name),
        _ => None,
    };
    all_directives(block).into_iter().filter_map(declared_variable).collect()
}

/// Whether `text` is a valid snippet that, even within its locations, has only tuning and `HARMLESS` directives, response
/// headers, a body limit, and `proxy_set_header` for `ORDINARY_HEADERS`. Losing such a snippet, for example to a misspelt
/// annotation, exposes nothing.
pub(super) fn protects_nothing(text: &str) -> bool {
    snippet::parse(text).is_ok_and(|block| block.iter().all(is_harmless))
}

/// Whether a directive is known to protect nothing.
fn is_harmless(directive: &SnippetDirective) -> bool {
    let words = words(directive);
    if has_protecting_word(&words) {
        return false;
    }

    match (&*words, &directive.block) {
        (["location", ..], Some(block)) => block.iter().all(is_harmless),
        // Setting a request header outside `ORDINARY_HEADERS` may be a protection: the backend may trust that header, and
        // rely on the client's value being overwritten.
        (["proxy_set_header", name, _], None) => is_listed_ignoring_case(ORDINARY_HEADERS, name),
        (["add_header" | "more_set_headers" | "client_max_body_size", ..], None) => true,
        ([name, ..], None) => {
            is_listed_ignoring_case(TUNING, name) || is_listed_ignoring_case(HARMLESS, name)
        }
        _ => false,
    }
}

/// Whether any word of a directive, even an argument, is the name of a protecting directive. If a semicolon is missing, as
/// in `gzip on deny all;`, the protection is parsed as arguments of the harmless directive before it.
fn has_protecting_word(words: &[&str]) -> bool {
    words.iter().any(|word| snippet::PROTECTING_DIRECTIVES.contains(word))
}

/// Whether the space-separated `list` has `name`.
fn is_listed(list: &str, name: &str) -> bool {
    list.split(' ').any(|listed| listed == name)
}

fn is_listed_ignoring_case(list: &str, name: &str) -> bool {
    list.split(' ').any(|listed| listed.eq_ignore_ascii_case(name))
}

/// The name and the arguments of a directive, in a form that slice patterns can match.
pub(super) fn words(directive: &SnippetDirective) -> Vec<&str> {
    directive.words.iter().map(String::as_str).collect()
}

/// Reports a directive that is not supported. It is a note or a warning if the directive is known to be harmless. Otherwise
/// it is an error, and the result is `None`.
pub(super) fn report_unsupported(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    directive: &SnippetDirective,
) -> Option<()> {
    let name = directive.words.first().map_or("", String::as_str);
    let is_simple = directive.block.is_none() && !has_protecting_word(&words(directive));
    if is_simple && is_listed(TUNING, name) {
        validator.report(&INGRESS_TUNING_IGNORED, path, format_args!("the directive {name} is not needed"));
    } else if is_simple && is_listed(HARMLESS, name) {
        validator.partly_ignored(path, format_args!("the directive {name} has no effect"));
    } else if is_simple && name.starts_with("proxy_cache") {
        let problem = format_args!("the directive {name} has no effect: requests are served without a cache");
        validator.partly_ignored(path, problem);
    } else {
        return validator.invalid(path, format_args!("this use of the directive {name:?} is not supported"));
    }
    Some(())
}
