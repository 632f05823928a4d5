//! The headers that an Ingress changes in requests to backends and in responses, including HSTS and CORS.
//!
//! A parameter named `setting` is the annotation or ConfigMap key at which problems are reported. A function that returns
//! `Option<()>` returns `None` after reporting an error.

use std::sync::Arc;

use portcullis_api::ingress::{Annotation, ConfigKey, qualified_object};
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{
    Cors, DynamicRewrite, Filter, HeaderModifier, HeaderName, HeaderValue, HostSource, OriginGlob, Origins,
    ProxyHeaders, ResponseEdit, Substitution, Template, TemplatePart,
};

use super::reader::{AnnotationReader, Setting, nginx_field};
use super::snippets::parse_with_groups;
use super::variables::{self, template};
use super::{bindings, forwarding};
use crate::base::engine::Capability;
use crate::references::filter_builders::cors;
use crate::references::object_data;

/// The most headers that an Ingress may change in one direction.
pub(super) const MAX_HEADERS: usize = 64;

/// A helper header for a `Host` whose value has variables. The expanded value is first written to this header. The router
/// then copies it to `Host`, as the last change to the request.
const HOST_STAGING_HEADER: &str = "x-upstream-vhost";

// The defaults of ingress-nginx.
const CORS_METHODS: &str = "GET, PUT, POST, DELETE, PATCH, OPTIONS";
const CORS_HEADERS: &str = "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization";
const CORS_MAX_AGE_SECONDS: u32 = 1_728_000;
const HSTS_MAX_AGE_SECONDS: u32 = 31_536_000;

/// Builds headers whose names are constants in our code, and whose values are constants or the names of objects and
/// ports. A value may hold nginx variables. Nothing is reported: an entry that does not parse is left out.
pub(super) fn fixed(entries: &[(&str, &str)]) -> ProxyHeaders {
    let mut headers = Vec::new();
    for (name, value) in entries {
        if let Some(name) = HeaderName::new(name)
            && let Ok(value) = template(value, &[])
        {
            headers.push((name, value));
        }
    }
    ProxyHeaders(headers)
}

/// The headers that an Ingress changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct HeaderSettings {
    pub(super) request: ProxyHeaders,
    /// The Host that the backend receives, if that is set.
    pub(super) host: Option<BackendHost>,
    /// The changes to responses, in order. Each has its own modifier, because a name may be changed repeatedly.
    pub(super) response: Vec<HeaderModifier>,
    /// The response headers from the ConfigMap's `add-headers` whose values depend on the request.
    variable_response: Vec<(HeaderName, Template)>,
}

/// The Host that a backend receives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum BackendHost {
    /// The Host that the client sent.
    OfRequest,
    Fixed(HeaderValue),
    /// A value with variables, which is passed in [`HOST_STAGING_HEADER`].
    Variable,
}

impl HeaderSettings {
    /// Reads the annotations and ConfigMap keys about headers. If two of them set the same header, the one read later wins.
    pub(super) fn read(reader: &mut AnnotationReader<'_>) -> HeaderSettings {
        let mut headers = HeaderSettings::default();
        if let Some(value) = reader.get(Annotation::XForwardedPrefix) {
            headers.set_prefix(reader, &value);
        }
        if let Some(value) = reader.get(Annotation::UpstreamVhost) {
            headers.set_host(reader, &value, value.text);
        }

        if let Some(value) = reader.config(ConfigKey::HideHeaders) {
            for name in value.items() {
                headers.set_response(reader, &value, name, "");
            }
        }
        if let Some(value) = reader.config(ConfigKey::AddHeaders) {
            for (name, text) in global_entries(reader, &value).unwrap_or_default() {
                headers.add_global_response_header(reader, &value, &name, &text);
            }
        }
        if let Some(value) = reader.config(ConfigKey::ProxySetHeaders) {
            for (name, text) in global_entries(reader, &value).unwrap_or_default() {
                headers.set_request(reader, &value, &name, &text);
            }
        }

        if let Some(value) = reader.get(Annotation::CustomHeaders) {
            headers.set_custom_response_headers(reader, &value);
        }
        headers
    }

    /// Sets `X-Forwarded-Prefix`. Its value may hold `$1` to `$9`: the groups that the path's regular expression captures
    /// for `rewrite-target`.
    fn set_prefix(&mut self, reader: &mut AnnotationReader<'_>, setting: &Setting<'_>) -> Option<()> {
        let value = parse_with_groups(reader, setting, setting.text)?;
        self.set_template(reader, setting, HeaderName::new("x-forwarded-prefix")?, value)
    }

    /// Whether a request header refers to a capture group of the path (`$1` to `$9`).
    pub(super) fn reads_groups(&self) -> bool {
        let mut parts = self.request.0.iter().flat_map(|(_, value)| &value.0);
        parts.any(|part| match part {
            TemplatePart::Variable(name) => Substitution::GROUP_NAMES.contains(&name.as_ref()),
            _ => false,
        })
    }

    /// Adds an entry of the ConfigMap's `add-headers`: a response header, whose value may have variables.
    fn add_global_response_header(
        &mut self,
        reader: &mut AnnotationReader<'_>,
        setting: &Setting<'_>,
        name: &str,
        text: &str,
    ) -> Option<()> {
        if warn_of_time_variable(reader, setting, name, text) {
            return self.set_response(reader, setting, name, "");
        }

        let value = read_template(reader, setting, text)?;
        if let Some(text) = value.to_text() {
            return self.set_response(reader, setting, name, &text);
        }

        if !value.is_basic() {
            reader.require_native_for(setting, "one of its variables")?;
        }
        self.variable_response.push((header_name(reader, setting, name)?, value));
        Some(())
    }

    /// Takes out the headers of `add-headers` whose values have variables, and returns them as edits of the response. A
    /// header is left out if `response` also sets it, because that value takes precedence.
    pub(super) fn take_response_edits(&mut self) -> Vec<ResponseEdit> {
        let mut headers = std::mem::take(&mut self.variable_response);
        for (replaced, _) in self.response.iter().flat_map(|modifier| &modifier.set) {
            headers.retain(|(name, _)| name != replaced);
        }
        headers.into_iter().map(|(name, value)| ResponseEdit::Set(name, value)).collect()
    }

    /// Sets the response headers of `custom-headers`, each of which the ConfigMap must allow.
    fn set_custom_response_headers(
        &mut self,
        reader: &mut AnnotationReader<'_>,
        setting: &Setting<'_>,
    ) -> Option<()> {
        let allowed_names = reader.config(ConfigKey::GlobalAllowedResponseHeaders);
        for (name, value) in entries(reader, setting)? {
            let is_allowed = match &allowed_names {
                Some(names) => names.items().any(|allowed| allowed.eq_ignore_ascii_case(&name)),
                None => false,
            };
            if !is_allowed {
                return reader
                    .invalid(setting, format_args!("{name:?} is not in global-allowed-response-headers"));
            }
            self.set_response(reader, setting, &name, &value)?;
        }
        Some(())
    }

    /// Sets a header of requests to the backend. An empty value removes the header.
    pub(super) fn set_request(
        &mut self,
        reader: &mut AnnotationReader<'_>,
        setting: &Setting<'_>,
        name: &str,
        value: &str,
    ) -> Option<()> {
        match name.to_ascii_lowercase().as_str() {
            // nginx needs these to be set for WebSockets, but our proxy handles upgrades by itself.
            "connection" | "upgrade" => Some(()),
            "host" => self.set_host(reader, setting, value),
            _ => {
                let value = if warn_of_time_variable(reader, setting, name, value) { "" } else { value };
                let (name, value) = request_header(reader, setting, name, value)?;
                self.set_template(reader, setting, name, value)
            }
        }
    }

    /// Sets the Host that the backend receives. That changes only the header, and never the endpoint or the name that TLS
    /// verifies.
    fn set_host(
        &mut self,
        reader: &mut AnnotationReader<'_>,
        setting: &Setting<'_>,
        text: &str,
    ) -> Option<()> {
        // Discard what an earlier setting of the Host may have left behind.
        self.request.0.retain(|(name, _)| name.as_str() != HOST_STAGING_HEADER);
        let value = read_template(reader, setting, text)?;
        if value.0.is_empty() || !value.0.iter().all(may_be_in_host) {
            return reader.invalid(setting, "the Host must be a name, with an optional port");
        }

        if matches!(*value.0, [TemplatePart::Host | TemplatePart::Authority]) {
            self.host = Some(BackendHost::OfRequest);
        } else if let Some(name) = value.to_text() {
            self.host = HeaderValue::new(name.as_bytes()).map(BackendHost::Fixed);
        } else {
            self.host = Some(BackendHost::Variable);
            self.set_template(reader, setting, HeaderName::new(HOST_STAGING_HEADER)?, value)?;
        }
        Some(())
    }

    /// Sets a request header to a parsed value, if the engine has all of its variables.
    fn set_template(
        &mut self,
        reader: &mut AnnotationReader<'_>,
        setting: &Setting<'_>,
        name: HeaderName,
        value: Template,
    ) -> Option<()> {
        if !reader.validator.view.engine().has(Capability::AllNginxVariables) && !bindings::has_format(&value)
        {
            return reader.invalid(setting, "Envoy lacks one of its variables");
        }
        self.request.set(name, value);
        within_limit(reader, setting, self.request.0.len())
    }

    /// Sets a header of responses. An empty value removes the header.
    fn set_response(
        &mut self,
        reader: &mut AnnotationReader<'_>,
        setting: &Setting<'_>,
        name: &str,
        value: &str,
    ) -> Option<()> {
        let name = header_name(reader, setting, name)?;
        let header_value = reader.validator.header_value(&setting.path, value.trim())?;

        let mut change = HeaderModifier::default();
        if value.is_empty() {
            change.remove.push(name);
        } else {
            change.set.push((name, header_value));
        }
        self.response.push(change);
        within_limit(reader, setting, self.response.len())
    }

    /// The filter for request headers: those that ingress-nginx sends and our proxy does not, overridden by the
    /// Ingress's own.
    pub(super) fn request_filter(&self, reader: &mut AnnotationReader<'_>, is_tls: bool) -> Filter {
        let mut headers = forwarding::default_headers(reader, is_tls);
        for (name, value) in &self.request.0 {
            Arc::make_mut(&mut headers).set(name.clone(), value.clone());
        }
        Filter::ProxyHeaders(headers)
    }

    /// The filters for response headers and for the Host. `request_filter` has the other request headers.
    pub(super) fn filters(&self) -> impl Iterator<Item = Filter> {
        let host = self.host.as_ref().and_then(BackendHost::filter);
        self.response.iter().cloned().map(Filter::ResponseHeaders).chain(host)
    }
}

impl BackendHost {
    /// The filter that sets this Host. `None` if the request keeps its own.
    fn filter(&self) -> Option<Filter> {
        match self {
            BackendHost::OfRequest => None,
            BackendHost::Fixed(value) => {
                let set = vec![(HeaderName::new("host")?, value.clone())];
                Some(Filter::RequestHeaders(HeaderModifier { set, ..HeaderModifier::default() }))
            }
            BackendHost::Variable => {
                let host = Some(HostSource::Header(HeaderName::new(HOST_STAGING_HEADER)?));
                let rewrite = DynamicRewrite { path: None, host, append_forwarded_host: false };
                Some(Filter::DynamicRewrite(Box::new(rewrite)))
            }
        }
    }
}

/// Whether a part of a template may be in a Host. Only text can be checked before the request.
fn may_be_in_host(part: &TemplatePart) -> bool {
    match part {
        TemplatePart::Text(text) => text.chars().all(|c| c.is_ascii_alphanumeric() || "-._:".contains(c)),
        _ => true,
    }
}

/// Returns whether a header's value uses a variable for the current time, as is common for `X-Request-Start`, and warns
/// if so. We do not support those variables. Such a header only serves measurements, so the caller can safely leave it
/// out. It does that by setting the empty value, which removes the header.
fn warn_of_time_variable(
    reader: &mut AnnotationReader<'_>,
    setting: &Setting<'_>,
    name: &str,
    text: &str,
) -> bool {
    let Some(variable) = variables::time_variable(text) else { return false };
    reader
        .validator
        .partly_ignored(&setting.path, format_args!("{name} is left out: ${variable} is not supported"));
    true
}

/// Checks that a list has at most `MAX_HEADERS` entries.
pub(super) fn within_limit(
    reader: &mut AnnotationReader<'_>,
    setting: &Setting<'_>,
    count: usize,
) -> Option<()> {
    if count > MAX_HEADERS {
        reader.invalid(setting, format_args!("more than {MAX_HEADERS} entries"))
    } else {
        Some(())
    }
}

/// The entries of the ConfigMap that the annotation `setting` names, in the Ingress's namespace.
pub(super) fn entries(
    reader: &mut AnnotationReader<'_>,
    setting: &Setting<'_>,
) -> Option<Vec<(String, String)>> {
    let key = reader.object(setting, Kind::ConfigMap)?;
    entries_of(reader, setting, &key)
}

/// The entries of the ConfigMap that `setting`, a key of the class's ConfigMap, names. It may be in any namespace.
fn global_entries(reader: &mut AnnotationReader<'_>, setting: &Setting<'_>) -> Option<Vec<(String, String)>> {
    let key = qualified_object(Kind::ConfigMap, setting.text)
        .or_else(|| reader.invalid(setting, "must be namespace/name"))?;
    entries_of(reader, setting, &key)
}

fn entries_of(
    reader: &mut AnnotationReader<'_>,
    setting: &Setting<'_>,
    key: &ObjectKey,
) -> Option<Vec<(String, String)>> {
    let data = object_data::read(&mut reader.validator, &setting.path, key)?;
    within_limit(reader, setting, data.len())?;
    let entries =
        data.into_iter().map(|(name, value)| (name, String::from_utf8_lossy(&value).trim().to_owned()));
    Some(entries.collect())
}

/// Parses the name of a header that an Ingress may change, which excludes those that the proxy manages itself. A name
/// with `*` is rejected too, because nginx would read it as a wildcard.
pub(super) fn header_name(
    reader: &mut AnnotationReader<'_>,
    setting: &Setting<'_>,
    name: &str,
) -> Option<HeaderName> {
    let name = reader.validator.header_name(&setting.path, name)?;
    if name.is_hop_by_hop_or_framing() || name.as_str() == "host" || name.as_str().contains('*') {
        return reader.invalid(setting, format_args!("the header {} cannot be changed", name.as_str()));
    }
    Some(name)
}

/// Parses the name and the value of a request header.
pub(super) fn request_header(
    reader: &mut AnnotationReader<'_>,
    setting: &Setting<'_>,
    name: &str,
    value: &str,
) -> Option<(HeaderName, Template)> {
    Some((header_name(reader, setting, name)?, read_template(reader, setting, value)?))
}

/// Parses text with nginx variables.
pub(super) fn read_template(
    reader: &mut AnnotationReader<'_>,
    setting: &Setting<'_>,
    text: &str,
) -> Option<Template> {
    variables::read(reader, setting, text)
}

/// The filter that sets `Strict-Transport-Security`, unless the ConfigMap turns `hsts` off.
pub(super) fn hsts(reader: &mut AnnotationReader<'_>) -> Option<Filter> {
    let age = reader.configured_number(ConfigKey::HstsMaxAge, 0..=u32::MAX).unwrap_or(HSTS_MAX_AGE_SECONDS);
    let subdomains = if reader.is_on_in_config(ConfigKey::HstsIncludeSubdomains, true) {
        "; includeSubDomains"
    } else {
        ""
    };
    let preload = if reader.is_on_in_config(ConfigKey::HstsPreload, false) { "; preload" } else { "" };
    let value = HeaderValue::new(format!("max-age={age}{subdomains}{preload}").as_bytes())?;
    let set = vec![(HeaderName::new("strict-transport-security")?, value)];

    if !reader.is_on_in_config(ConfigKey::Hsts, true) {
        return None;
    }
    Some(Filter::ResponseHeaders(HeaderModifier { set, ..HeaderModifier::default() }))
}

/// The filter for the `cors-` annotations. `None` without `enable-cors`, or after reporting an error.
pub(super) fn cors(reader: &mut AnnotationReader<'_>) -> Option<Filter> {
    if !reader.is_on(Annotation::EnableCors, false) {
        return None;
    }

    let origins = cors_list(reader, Annotation::CorsAllowOrigin, "*")?;
    let methods = cors_list(reader, Annotation::CorsAllowMethods, CORS_METHODS)?;
    let allowed = cors_list(reader, Annotation::CorsAllowHeaders, CORS_HEADERS)?;
    let exposed = cors_list(reader, Annotation::CorsExposeHeaders, "")?;
    let origins = cors_origins(reader, &origins);

    Some(Filter::Cors(Cors {
        // For the origin `*`, nginx responds with a literal `*`, and browsers then refuse to send credentials. Our filter
        // would echo the request's origin instead, which would allow credentials from every site. So turn them off.
        credentials: reader.is_on(Annotation::CorsAllowCredentials, true) && origins != Origins::Any,
        origins,
        methods: cors::methods(&mut reader.validator, &methods.path, &methods.items),
        request_headers: cors::headers(&mut reader.validator, &allowed.path, &allowed.items),
        exposed_headers: cors::headers(&mut reader.validator, &exposed.path, &exposed.items),
        max_age: Some(reader.number(Annotation::CorsMaxAge, 0..=u32::MAX).unwrap_or(CORS_MAX_AGE_SECONDS)),
    }))
}

/// The items of a `cors-` annotation.
struct CorsList {
    path: FieldPath,
    items: Vec<Arc<str>>,
}

fn cors_list(reader: &mut AnnotationReader<'_>, name: Annotation, default: &'static str) -> Option<CorsList> {
    let value = reader.get(name).unwrap_or_else(|| Setting { text: default, path: nginx_field(name) });
    let items: Vec<Arc<str>> = value.items().map(Arc::from).collect();
    within_limit(reader, &value, items.len())?;
    Some(CorsList { path: value.path, items })
}

/// The allowed origins. Invalid ones are left out, and the first of them is reported.
fn cors_origins(reader: &mut AnnotationReader<'_>, list: &CorsList) -> Origins {
    let texts = list.items.iter().map(|origin| &**origin);
    if texts.clone().any(|text| text == "*") {
        return Origins::Any;
    }
    let (valid, invalid): (Vec<&str>, Vec<&str>) = texts.partition(|text| is_origin(text));
    if let Some(text) = invalid.first() {
        reader.validator.partly_ignored(&list.path, format_args!("{text:?} is not an origin"));
    }
    Origins::LabelGlobs(valid.into_iter().map(OriginGlob::new).collect())
}

/// Whether `text` is an origin that a browser could send. The host's first label may be `*`.
fn is_origin(text: &str) -> bool {
    // Browsers send the origin `null` from sandboxed frames and local files.
    let Some((scheme, authority)) = text.split_once("://") else { return text == "null" };
    let without_wildcard = authority.strip_prefix("*.").unwrap_or(authority);
    !scheme.contains(['*', '$']) && !without_wildcard.contains(['*', '$', '/'])
}
