//! The headers of requests to backends, and of responses.

use std::sync::Arc;

use portcullis_api::ingress::{Annotation, ConfigKey, qualified_object};
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{
    Cors, Filter, HeaderModifier, HeaderName, HeaderValue, OriginGlob, Origins, ProxyHeaders, Template,
};

use super::reader::{AnnotationReader, Setting, nginx_field};
use super::variables::template;
use super::{forwarding, geo_ip};
use crate::references::filter_builders::cors;
use crate::references::object_data;

/// The most headers that an Ingress may change in one direction.
pub(super) const MAX_HEADERS: usize = 64;

const CORS_METHODS: &str = "GET, PUT, POST, DELETE, PATCH, OPTIONS";
const CORS_HEADERS: &str = "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization";

/// Headers whose names and values are our own constants.
pub(super) fn fixed(entries: &[(&str, &str)]) -> ProxyHeaders {
    ProxyHeaders(
        entries
            .iter()
            .filter_map(|(name, value)| Some((HeaderName::new(name)?, template(value, &[]).ok()?)))
            .collect(),
    )
}

/// The headers that an Ingress changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct HeaderSettings {
    pub(super) request: ProxyHeaders,
    /// The Host that the backend receives, if that is set.
    pub(super) host: Option<BackendHost>,
    /// One for each change, because a name may be changed repeatedly.
    pub(super) response: Vec<HeaderModifier>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum BackendHost {
    OfRequest,
    Fixed(HeaderValue),
}

impl HeaderSettings {
    pub(super) fn read(reader: &mut AnnotationReader<'_>) -> HeaderSettings {
        let mut headers = HeaderSettings::default();
        for (annotation, name) in
            [(Annotation::XForwardedPrefix, "x-forwarded-prefix"), (Annotation::UpstreamVhost, "host")]
        {
            if let Some(value) = reader.get(annotation) {
                headers.set_request(reader, &value, name, value.text);
            }
        }
        if let Some(value) = reader.config(ConfigKey::HideHeaders) {
            for name in value.items() {
                headers.set_response(reader, &value, name, "");
            }
        }
        if let Some(value) = reader.config(ConfigKey::AddHeaders) {
            for (name, text) in global_entries(reader, &value).unwrap_or_default() {
                headers.set_response(reader, &value, &name, &text);
            }
        }
        if let Some(value) = reader.config(ConfigKey::ProxySetHeaders) {
            for (name, text) in global_entries(reader, &value).unwrap_or_default() {
                headers.set_request(reader, &value, &name, &text);
            }
        }
        if let Some(value) = reader.get(Annotation::CustomHeaders) {
            headers.set_custom(reader, &value);
        }
        headers
    }

    fn set_custom(&mut self, reader: &mut AnnotationReader<'_>, at: &Setting<'_>) -> Option<()> {
        let allowed = reader.config(ConfigKey::GlobalAllowedResponseHeaders);
        for (name, value) in entries(reader, at)? {
            if !allowed.iter().flat_map(Setting::items).any(|allowed| allowed.eq_ignore_ascii_case(&name)) {
                return reader
                    .invalid(at, format_args!("{name:?} is not in global-allowed-response-headers"));
            }
            self.set_response(reader, at, &name, &value)?;
        }
        Some(())
    }

    /// An empty value removes the header.
    pub(super) fn set_request(
        &mut self,
        reader: &mut AnnotationReader<'_>,
        at: &Setting<'_>,
        name: &str,
        value: &str,
    ) -> Option<()> {
        match name.to_ascii_lowercase().as_str() {
            // What nginx needs for WebSockets, and what it does anyway.
            "connection" | "upgrade" => {}
            "host" if matches!(value, "$host" | "$http_host" | "$best_http_host") => {
                self.host = Some(BackendHost::OfRequest);
            }
            "host"
                if value.is_empty()
                    || !value.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:".contains(&byte)) =>
            {
                return reader.invalid(at, "the Host must be a fixed name");
            }
            "host" => self.host = HeaderValue::new(value.as_bytes()).map(BackendHost::Fixed),
            _ => {
                let (name, value) = request_header(reader, at, name, value)?;
                if value.to_format().is_none() && reader.validator.view.engine().is_envoy() {
                    return reader.invalid(at, "Envoy lacks one of its variables");
                }
                self.request.set(name, value);
            }
        }
        within_limit(reader, at, self.request.0.len())
    }

    /// An empty value removes the header.
    fn set_response(
        &mut self,
        reader: &mut AnnotationReader<'_>,
        at: &Setting<'_>,
        name: &str,
        value: &str,
    ) -> Option<()> {
        let header = response_header(reader, at, name, value)?;
        let mut change = HeaderModifier::default();
        if value.is_empty() {
            change.remove.push(header.0);
        } else {
            change.set.push(header);
        }
        self.response.push(change);
        within_limit(reader, at, self.response.len())
    }

    /// The filter for request headers, with those that ingress-nginx sends and the proxy itself does not.
    pub(super) fn request_filter(&self, reader: &mut AnnotationReader<'_>, is_tls: bool) -> Filter {
        let mut headers = forwarding::default_headers(reader, is_tls);
        for (name, value) in &self.request.0 {
            Arc::make_mut(&mut headers).set(name.clone(), value.clone());
        }
        Filter::ProxyHeaders(headers)
    }

    /// The other filters.
    pub(super) fn filters(&self) -> impl Iterator<Item = Filter> {
        let host = match &self.host {
            Some(BackendHost::Fixed(value)) => {
                HeaderName::new("host").map(|name| vec![(name, value.clone())])
            }
            Some(BackendHost::OfRequest) | None => None,
        };
        let host =
            host.map(|set| Filter::RequestHeaders(HeaderModifier { set, ..HeaderModifier::default() }));
        self.response.iter().cloned().map(Filter::ResponseHeaders).chain(host)
    }
}

pub(super) fn within_limit(reader: &mut AnnotationReader<'_>, at: &Setting<'_>, count: usize) -> Option<()> {
    if count > MAX_HEADERS {
        reader.invalid(at, format_args!("more than {MAX_HEADERS} entries"))
    } else {
        Some(())
    }
}

/// The entries of the ConfigMap that a value names.
pub(super) fn entries(reader: &mut AnnotationReader<'_>, at: &Setting<'_>) -> Option<Vec<(String, String)>> {
    let key = reader.object(at, Kind::ConfigMap)?;
    entries_of(reader, at, &key)
}

/// The same for a key of the class's ConfigMap, which may name any namespace.
fn global_entries(reader: &mut AnnotationReader<'_>, at: &Setting<'_>) -> Option<Vec<(String, String)>> {
    let key = qualified_object(Kind::ConfigMap, at.text)
        .or_else(|| reader.invalid(at, "must be namespace/name"))?;
    entries_of(reader, at, &key)
}

fn entries_of(
    reader: &mut AnnotationReader<'_>,
    at: &Setting<'_>,
    key: &ObjectKey,
) -> Option<Vec<(String, String)>> {
    let data = object_data::read(&mut reader.validator, &at.path, key)?;
    within_limit(reader, at, data.len())?;
    Some(
        data.into_iter()
            .map(|(name, value)| (name, String::from_utf8_lossy(&value).trim().to_owned()))
            .collect(),
    )
}

/// A header that the proxy does not manage itself. nginx would read `*` as a wildcard.
pub(super) fn header_name(
    reader: &mut AnnotationReader<'_>,
    at: &Setting<'_>,
    name: &str,
) -> Option<HeaderName> {
    let name = reader.validator.header_name(&at.path, name)?;
    if name.is_hop_by_hop_or_framing() || name.as_str() == "host" || name.as_str().contains('*') {
        return reader.invalid(at, format_args!("the header {} cannot be changed", name.as_str()));
    }
    Some(name)
}

pub(super) fn request_header(
    reader: &mut AnnotationReader<'_>,
    at: &Setting<'_>,
    name: &str,
    value: &str,
) -> Option<(HeaderName, Template)> {
    Some((header_name(reader, at, name)?, read_template(reader, at, value)?))
}

pub(super) fn read_template(
    reader: &mut AnnotationReader<'_>,
    at: &Setting<'_>,
    text: &str,
) -> Option<Template> {
    let template = reader.valid(at, template(text, &reader.variables))?;
    geo_ip::note_variables(reader, at, &template).map(|()| template)
}

fn response_header(
    reader: &mut AnnotationReader<'_>,
    at: &Setting<'_>,
    name: &str,
    value: &str,
) -> Option<(HeaderName, HeaderValue)> {
    if value.contains('$') {
        return reader.invalid(at, "variables in response headers are supported only in a snippet");
    }
    Some((header_name(reader, at, name)?, reader.validator.header_value(&at.path, value.trim())?))
}

/// The filter that sets `Strict-Transport-Security`.
pub(super) fn hsts(reader: &mut AnnotationReader<'_>) -> Option<Filter> {
    let age = reader
        .config(ConfigKey::HstsMaxAge)
        .and_then(|value| reader.in_range(&value, 0..=u32::MAX))
        .unwrap_or(31_536_000);
    let subdomains =
        if reader.is_configured(ConfigKey::HstsIncludeSubdomains, true) { "; includeSubDomains" } else { "" };
    let preload = if reader.is_configured(ConfigKey::HstsPreload, false) { "; preload" } else { "" };
    let value = HeaderValue::new(format!("max-age={age}{subdomains}{preload}").as_bytes())?;
    let set = vec![(HeaderName::new("strict-transport-security")?, value)];
    if !reader.is_configured(ConfigKey::Hsts, true) {
        return None;
    }
    Some(Filter::ResponseHeaders(HeaderModifier { set, ..HeaderModifier::default() }))
}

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
        // nginx sends `*` with it, which browsers refuse. The filter would name each origin, and so allow them all.
        credentials: reader.is_on(Annotation::CorsAllowCredentials, true) && origins != Origins::Any,
        origins,
        methods: cors::methods(&mut reader.validator, &methods.path, &methods.items),
        request_headers: cors::headers(&mut reader.validator, &allowed.path, &allowed.items),
        exposed_headers: cors::headers(&mut reader.validator, &exposed.path, &exposed.items),
        max_age: Some(reader.number(Annotation::CorsMaxAge, 0..=u32::MAX).unwrap_or(1_728_000)),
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

/// Whether a browser could send it. The host's first label may be `*`.
fn is_origin(text: &str) -> bool {
    let Some((scheme, authority)) = text.split_once("://") else { return text == "null" };
    let named = authority.strip_prefix("*.").unwrap_or(authority);
    !scheme.contains(['*', '$']) && !named.contains(['*', '$', '/'])
}
