//! `log-format-upstream`, with command operators in place of nginx's variables.

use portcullis_model::{AccessLog, FormatString, LogFormat, LogSubject};
use serde_json::{Map, Value};

use super::variables::{is_name_character, split_variable, template};

/// The variables that only logs have, or that are written differently there.
const OPERATORS: [(&str, &str); 21] = [
    ("args query_string", "%REQ(:query)%"),
    ("body_bytes_sent bytes_sent upstream_response_length", "%BYTES_SENT%"),
    ("content_length", "%REQ(content-length)%"),
    ("content_type", "%REQ(content-type)%"),
    ("ingress_name", "%REQ(:route-name)%"),
    ("namespace", "%REQ(:route-namespace)%"),
    // `$proxy_upstream_name` names a canary itself.
    ("proxy_alternative_upstream_name", ""),
    ("proxy_protocol_port remote_port", "%DOWNSTREAM_REMOTE_PORT%"),
    ("msec", "%START_TIME(%s.%3f)%"),
    ("proxy_protocol_addr", "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%"),
    ("proxy_upstream_name service_name", "%UPSTREAM_CLUSTER%"),
    ("remote_user", "%REQ(:user)%"),
    ("request", "%REQ(:method)% %REQ(:path)% %PROTOCOL%"),
    ("request_length", "%BYTES_RECEIVED%"),
    ("request_time upstream_response_time", "%DURATION%e-3"),
    ("server_protocol", "%PROTOCOL%"),
    ("status upstream_status", "%RESPONSE_CODE%"),
    ("time_iso8601", "%START_TIME(%Y-%m-%dT%H:%M:%S+00:00)%"),
    ("time_local", "%START_TIME(%d/%b/%Y:%H:%M:%S +0000)%"),
    ("upstream_addr", "%UPSTREAM_HOST%"),
    ("uri", "%REQ(:path)%"),
];

/// The variables of a format that Envoy logs as `-`.
pub(super) fn native_only_variables(text: &str) -> impl Iterator<Item = &str> {
    let names = text.split('$').skip(1).map(|piece| split_variable(piece).0);
    names.filter(|name| {
        matches!(*name, "args" | "ingress_name" | "namespace" | "query_string" | "remote_user")
    })
}

/// The log on standard output. `warn` is told what it lacks.
pub(super) fn access_log(text: &str, warn: &mut impl FnMut(&str)) -> Option<AccessLog> {
    let mut unknown = Vec::new();
    let format = log_format(text, &mut unknown);
    if matches!(format, Some(LogFormat::Json(_)))
        && object(text).iter().flatten().any(|(_, value)| value.is_object())
    {
        warn("has nested objects, whose fields are logged as outer.inner");
    }
    if format.is_none() {
        warn("has no effect: it is neither one line of text nor a JSON object");
    } else if !unknown.is_empty() {
        warn(&format!("has variables that are logged as \"-\": ${}", unknown.join(", $")));
    }
    let files = vec!["/dev/stdout".into()];
    Some(AccessLog {
        subject: LogSubject::Requests,
        format: format?,
        conditions: Vec::new(),
        files,
        services: Vec::new(),
    })
}

fn log_format(text: &str, unknown: &mut Vec<String>) -> Option<LogFormat> {
    if !text.starts_with('{') {
        return translated(&format!("{text}\n"), unknown).map(LogFormat::Text);
    }
    let fields = flattened("", object(text)?).into_iter();
    let fields = fields.map(|(name, value)| Some((name.into(), translated(&value, unknown)?)));
    fields.collect::<Option<_>>().map(LogFormat::Json)
}

fn object(text: &str) -> Option<Map<String, Value>> {
    serde_json::from_str(&with_quoted_variables(text)).ok()
}

fn flattened(prefix: &str, object: Map<String, Value>) -> Vec<(String, String)> {
    let fields = |(name, value): (String, Value)| match value {
        Value::Object(inner) => flattened(&format!("{prefix}{name}."), inner),
        Value::String(text) => vec![(format!("{prefix}{name}"), text)],
        other => vec![(format!("{prefix}{name}"), other.to_string())],
    };
    object.into_iter().flat_map(fields).collect()
}

/// Makes JSON of a format with numbers such as `"status": $status`.
fn with_quoted_variables(text: &str) -> String {
    let quote = |(index, part): (usize, &str)| match part.split_once('$').filter(|_| index % 2 == 0) {
        Some((before, rest)) => {
            let (name, after) = split_variable(rest);
            format!("{before}\"${name}\"{after}")
        }
        None => part.to_owned(),
    };
    text.split('"').enumerate().map(quote).collect::<Vec<_>>().join("\"")
}

fn translated(text: &str, unknown: &mut Vec<String>) -> Option<FormatString> {
    let text = text.replace('%', "%%");
    let mut pieces = text.split('$');
    let mut format = pieces.next()?.to_owned();
    for (name, rest) in pieces.map(split_variable) {
        format += &operator(name).unwrap_or_else(|| {
            unknown.push(name.to_owned());
            "-".to_owned()
        });
        format += rest;
    }
    FormatString::new(&format).ok()
}

fn operator(name: &str) -> Option<String> {
    name.chars().all(is_name_character).then_some(())?;
    if let Some((_, operator)) =
        OPERATORS.iter().find(|(names, _)| names.split(' ').any(|known| known == name))
    {
        return Some((*operator).to_owned());
    }
    match name.strip_prefix("sent_http_").or_else(|| name.strip_prefix("upstream_http_")) {
        Some(header) => Some(format!("%RESP({})%", header.replace('_', "-"))),
        None => Some(template(&format!("${name}"), &[]).ok()?.to_format()?.as_str().to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::validator::envoy_only_operators;

    #[test]
    fn nested_objects_are_flattened_with_a_warning() {
        let (text, mut warnings) = (r#"{"http": {"status": $status, "v": 1}}"#, Vec::new());
        let log = access_log(text, &mut |warning| warnings.push(warning.to_owned())).unwrap();
        let fields = [("http.status", "%RESPONSE_CODE%"), ("http.v", "1")];
        let expected = fields.map(|(name, text)| (name.into(), FormatString::new(text).unwrap()));
        assert_eq!(log.format, LogFormat::Json(expected.into_iter().collect()));
        assert_eq!(warnings, ["has nested objects, whose fields are logged as outer.inner"]);
    }

    #[test]
    fn both_engines_have_every_operator() {
        for (_, text) in OPERATORS {
            assert_eq!(envoy_only_operators(&FormatString::new(text).unwrap()), [].into(), "{text}");
        }
    }
}
