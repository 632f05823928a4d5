//! Envoy's *attributes*, such as `request.path` or `response.code`, that an external processor has asked for. They are sent with
//! the first message about the request, and the first about the response. Attributes without a value are left out.

use std::sync::Arc;

use portcullis_cel::{Attribute, AttributeValue};
use portcullis_http1::Framing;
use portcullis_model::{FormatString, ProcessingOptions, RuleId};
use serde_json::{Map, Value};

use crate::filter::Response;
use crate::host::Host;

/// The attributes that are configured for one direction, each with its name.
#[derive(Debug)]
pub(super) struct Attributes(Vec<(Arc<str>, ValueSource)>);

/// Where the value of an attribute comes from.
#[derive(Debug)]
enum ValueSource {
    Constant(String),
    Request(Attribute),
    /// The request's Content-Length.
    RequestSize,
    /// An access log placeholder (command operator), which is expanded when there is a response.
    Text(FormatString),
    /// Like `Text`, but the value is a number. If the placeholder gives an address, the number is its port.
    Number(FormatString),
}

impl Attributes {
    /// The attributes that the options for the request, or for the response, name. Those that this proxy does not implement
    /// are left out. The controller warns about them.
    pub(super) fn new(options: Option<&ProcessingOptions>, rule: Option<&RuleId>) -> Attributes {
        let Some(options) = options else { return Attributes(Vec::new()) };
        let with_source = |name: &Arc<str>| Some((Arc::clone(name), ValueSource::new(name, rule)?));
        Attributes(options.attributes.iter().filter_map(with_source).collect())
    }

    /// The values of the attributes that are known before the request is forwarded.
    pub(super) fn request_values(&self, host: &mut impl Host) -> Map<String, Value> {
        self.values(|source| match source {
            ValueSource::Constant(text) => Some(text.as_str().into()),
            ValueSource::Request(attribute) => match crate::attributes::value(host, attribute)? {
                AttributeValue::Text(text) => Some(text.into()),
                AttributeValue::Number(number) => Some(number.into()),
                AttributeValue::Json(value) => Some(value),
                AttributeValue::Duration(_) => None,
            },
            ValueSource::RequestSize => match host.request().framing() {
                Framing::Length(length) => Some(length.into()),
                _ => Some(0.into()),
            },
            ValueSource::Text(_) | ValueSource::Number(_) => None,
        })
    }

    /// The values of the attributes that are known only once there is a response.
    pub(super) fn response_values(&self, response: &Response<'_>) -> Map<String, Value> {
        let expand =
            |format: &FormatString| response.context.formatter.expand(format, Some(&*response.head), "");
        self.values(|source| match source {
            ValueSource::Text(format) => {
                let text = expand(format);
                if text.is_empty() { None } else { Some(Value::from(text)) }
            }
            ValueSource::Number(format) => {
                let text = expand(format);
                let number: u64 = text.rsplit(':').next()?.parse().ok()?;
                Some(Value::from(number))
            }
            ValueSource::Constant(_) | ValueSource::Request(_) | ValueSource::RequestSize => None,
        })
    }

    /// The attributes by name, without those for which `value` has none.
    fn values(&self, mut value: impl FnMut(&ValueSource) -> Option<Value>) -> Map<String, Value> {
        self.0.iter().filter_map(|(name, source)| Some((name.to_string(), value(source)?))).collect()
    }
}

impl ValueSource {
    /// The source of the attribute with this name. `None` if the native proxy lacks it.
    fn new(name: &str, rule: Option<&RuleId>) -> Option<ValueSource> {
        let operator = |text| FormatString::new(text).ok();
        Some(match Attribute::named(name)? {
            Attribute::RouteName => {
                ValueSource::Constant(rule.map(|id| format!("{}/{}", id.route, id.index))?)
            }
            Attribute::RequestSize => ValueSource::RequestSize,
            Attribute::ResponseCode => ValueSource::Number(operator("%RESPONSE_CODE%")?),
            Attribute::ResponseCodeDetails => ValueSource::Text(operator("%RESPONSE_CODE_DETAILS%")?),
            Attribute::UpstreamAddress => ValueSource::Text(operator("%UPSTREAM_HOST%")?),
            Attribute::UpstreamPort => ValueSource::Number(operator("%UPSTREAM_HOST%")?),
            Attribute::UpstreamAttempts => ValueSource::Number(operator("%UPSTREAM_REQUEST_ATTEMPT_COUNT%")?),
            attribute => ValueSource::Request(attribute),
        })
    }
}
