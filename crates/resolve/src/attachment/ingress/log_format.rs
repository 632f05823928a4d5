//! Translates the ConfigMap's `log-format-upstream`: nginx's variables become Envoy's command operators, such as
//! `%RESPONSE_CODE%`.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_model::{AccessLog, FormatString, JsonField, LogFormat, LogSubject};
use serde_json::{Map, Value};

use super::variables::{is_name_character, split_variable, template};

/// nginx's variables, each with the operator that logs it. These are the variables that exist only in logs, or that
/// translate differently there than in a header. Several names that share an operator are separated by spaces.
const OPERATORS: [(&str, &str); 17] = [
    ("body_bytes_sent bytes_sent upstream_response_length", "%BYTES_SENT%"),
    ("content_length", "%REQ(content-length)%"),
    ("content_type", "%REQ(content-type)%"),
    // nginx logs a canary's backend here. We log nothing, because our `$proxy_upstream_name` already names that backend.
    ("proxy_alternative_upstream_name", ""),
    ("proxy_protocol_port remote_port", "%DOWNSTREAM_REMOTE_PORT%"),
    ("msec", "%START_TIME(%s.%3f)%"),
    ("proxy_protocol_addr", "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%"),
    ("proxy_upstream_name service_name", "%UPSTREAM_CLUSTER%"),
    ("request", "%REQ(:method)% %REQ(:path)% %PROTOCOL%"),
    ("request_length", "%BYTES_RECEIVED%"),
    // nginx logs seconds, and `%DURATION%` is in milliseconds. The exponent converts it: `12e-3` is 0.012.
    ("request_time upstream_response_time", "%DURATION%e-3"),
    ("server_protocol", "%PROTOCOL%"),
    ("status upstream_status", "%RESPONSE_CODE%"),
    ("time_iso8601", "%START_TIME(%Y-%m-%dT%H:%M:%S+00:00)%"),
    ("time_local", "%START_TIME(%d/%b/%Y:%H:%M:%S +0000)%"),
    ("upstream_addr", "%UPSTREAM_HOST%"),
    ("uri", "%REQ(:path)%"),
];

/// The variables that our own proxy (the *native* engine) offers to logs as made-up request headers, such as `:query`.
/// Each entry has the variable, that pseudo-header, and the operator to use on Envoy instead, if there is one.
const PSEUDO_HEADERS: [(&str, &str, Option<&str>); 11] = [
    ("args", ":query", None),
    ("ingress_name", ":route-name", None),
    ("namespace", ":route-namespace", None),
    ("opentelemetry_span_id", ":span-id", Some("%SPAN_ID%")),
    ("opentelemetry_trace_id", ":trace-id", Some("%TRACE_ID%")),
    ("query_string", ":query", None),
    ("remote_user", ":user", None),
    ("ssl_cipher", ":tls-cipher", Some("%DOWNSTREAM_TLS_CIPHER%")),
    ("ssl_protocol", ":tls-version", Some("%DOWNSTREAM_TLS_VERSION%")),
    ("upstream_connect_time", ":upstream-connect-time", None),
    ("upstream_header_time", ":upstream-header-time", None),
];

/// The most levels of a JSON format.
const MAX_DEPTH: usize = 8;

/// The access log on standard output for the format `text`. `None` if the format cannot be used.
///
/// `has_all_variables` is whether the engine logs the pseudo-headers. `warn` gets each problem, as the rest of a sentence
/// that begins with "it".
pub(super) fn access_log(
    text: &str,
    has_all_variables: bool,
    warn: &mut impl FnMut(&str),
) -> Option<AccessLog> {
    let mut translator =
        Translator { has_all_variables, unknown_variables: Vec::new(), native_only_variables: Vec::new() };
    let Some(format) = translator.log_format(text) else {
        warn(&format!(
            "has no effect: it is neither one line of text nor a JSON object of up to {MAX_DEPTH} levels"
        ));
        return None;
    };

    for name in &translator.native_only_variables {
        warn(&format!("has ${name}, which only the native engine logs"));
    }
    if !translator.unknown_variables.is_empty() {
        warn(&format!(
            "has variables that are logged as \"-\": ${}",
            translator.unknown_variables.join(", $")
        ));
    }

    let files = vec!["/dev/stdout".into()];
    Some(AccessLog {
        subject: LogSubject::Requests,
        format,
        conditions: Vec::new(),
        files,
        services: Vec::new(),
    })
}

/// Replaces variables by operators, and collects the variables that have none.
struct Translator {
    has_all_variables: bool,
    unknown_variables: Vec<String>,
    native_only_variables: Vec<String>,
}

impl Translator {
    /// Translates a whole format, which is JSON if it starts with `{`.
    fn log_format(&mut self, text: &str) -> Option<LogFormat> {
        if !text.starts_with('{') {
            return self.text(&format!("{text}\n")).map(LogFormat::Text);
        }

        let object = serde_json::from_str(&with_quoted_variables(text)).ok()?;
        let fields = self.object(object, MAX_DEPTH)?;

        // The format is flat if no field is an object. Otherwise collecting the fields gives `None`.
        let flat_fields = fields.iter().map(|(key, field)| match field {
            JsonField::Value(format) => Some((Arc::clone(key), format.clone())),
            JsonField::Object(_) => None,
        });
        match flat_fields.collect() {
            Some(flat_fields) => Some(LogFormat::Json(flat_fields)),
            None => Some(LogFormat::NestedJson(fields)),
        }
    }

    /// Translates the values of a JSON object. `None` if it has more than `levels` levels, or a value is invalid.
    fn object(&mut self, object: Map<String, Value>, levels: usize) -> Option<BTreeMap<Arc<str>, JsonField>> {
        let remaining_levels = levels.checked_sub(1)?;
        let mut fields = BTreeMap::new();
        for (name, value) in object {
            let field = match value {
                Value::Object(inner) => JsonField::Object(self.object(inner, remaining_levels)?),
                Value::String(text) => JsonField::Value(self.text(&text)?),
                other => JsonField::Value(self.text(&other.to_string())?),
            };
            fields.insert(name.into(), field);
        }
        Some(fields)
    }

    /// Translates text with variables. A variable without an operator is logged as `-`.
    fn text(&mut self, text: &str) -> Option<FormatString> {
        // `%` starts an operator, so a literal one is doubled.
        let text = text.replace('%', "%%");
        let mut pieces = text.split('$');
        let mut format = pieces.next()?.to_owned();
        for (name, rest) in pieces.map(split_variable) {
            format += self.variable(name).as_deref().unwrap_or("-");
            format += rest;
        }
        FormatString::new(&format).ok()
    }

    /// The operator for a variable. `None` if the engine has none, which is noted for a warning.
    fn variable(&mut self, name: &str) -> Option<String> {
        if let Some((_, header, envoy_operator)) =
            PSEUDO_HEADERS.iter().find(|(variable, ..)| *variable == name)
        {
            if self.has_all_variables {
                return Some(format!("%REQ({header})%"));
            }
            if envoy_operator.is_none() {
                self.native_only_variables.push(name.to_owned());
            }
            return envoy_operator.map(str::to_owned);
        }

        let operator = operator(name);
        if operator.is_none() {
            self.unknown_variables.push(name.to_owned());
        }
        operator
    }
}

/// Quotes the variables that stand outside strings, as in `"status": $status`, so that the format parses as JSON.
fn with_quoted_variables(text: &str) -> String {
    let mut parts = Vec::new();
    for (index, part) in text.split('"').enumerate() {
        let is_outside_string = index % 2 == 0;
        if is_outside_string && let Some((before, rest)) = part.split_once('$') {
            let (name, after) = split_variable(rest);
            parts.push(format!("{before}\"${name}\"{after}"));
        } else {
            parts.push(part.to_owned());
        }
    }
    parts.join("\"")
}

/// The operator for a variable that both engines log. `None` for any other name.
fn operator(name: &str) -> Option<String> {
    if !name.chars().all(is_name_character) {
        return None;
    }

    for (names, operator) in OPERATORS {
        if names.split(' ').any(|listed| listed == name) {
            return Some(operator.to_owned());
        }
    }
    if let Some(header) = name.strip_prefix("sent_http_").or_else(|| name.strip_prefix("upstream_http_")) {
        return Some(format!("%RESP({})%", header.replace('_', "-")));
    }

    // Any other variable means the same in a log as in the value of a header, so use the translation for headers.
    let parsed = template(&format!("${name}"), &[]).ok()?;
    Some(parsed.to_format()?.as_str().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::validator::envoy_only_operators;

    #[test]
    fn a_format_has_at_most_eight_levels() {
        let is_accepted = |levels| {
            let text = r#"{"a":"#.repeat(levels) + "$status" + &"}".repeat(levels);
            access_log(&text, false, &mut |_| {}).is_some()
        };
        assert_eq!([1, 8, 9].map(is_accepted), [true, true, false]);
    }

    #[test]
    fn both_engines_have_every_operator() {
        for (_, text) in OPERATORS {
            assert_eq!(envoy_only_operators(&FormatString::new(text).unwrap()), [].into(), "{text}");
        }
    }
}
