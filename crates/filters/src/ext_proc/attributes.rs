//! The attributes that a processor is sent with the first message of each direction. Those without a value are left
//! out.

use std::sync::Arc;

use portcullis_cel::{Attribute, AttributeValue};
use portcullis_http1::Framing;
use portcullis_model::{FormatString, ProcessingOptions, RuleId};
use serde_json::{Map, Value};

use crate::filter::Response;
use crate::host::Host;

#[derive(Debug)]
pub(super) struct Attributes(Vec<(Arc<str>, ValueSource)>);

#[derive(Debug)]
enum ValueSource {
    Constant(String),
    Request(Attribute),
    /// The request's Content-Length.
    RequestSize,
    /// A command operator, which is expanded for the response.
    Text(FormatString),
    /// The same, for a number that follows the last colon, if there is one.
    Number(FormatString),
}

impl Attributes {
    /// Leaves out those that the native proxy lacks. Resolution warns about them.
    pub(super) fn new(options: Option<&ProcessingOptions>, rule: Option<&RuleId>) -> Attributes {
        let names = options.into_iter().flat_map(|options| &options.attributes);
        Attributes(names.filter_map(|name| Some((Arc::clone(name), ValueSource::new(name, rule)?))).collect())
    }

    /// Those that are known before the request is forwarded.
    pub(super) fn of_request(&self, host: &mut impl Host) -> Map<String, Value> {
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

    /// The others.
    pub(super) fn of_response(&self, response: &Response<'_>) -> Map<String, Value> {
        let expand =
            |format: &FormatString| response.context.formatter.expand(format, Some(&*response.head), "");
        self.values(|source| match source {
            ValueSource::Text(format) => {
                Some(expand(format)).filter(|text| !text.is_empty()).map(Value::from)
            }
            ValueSource::Number(format) => {
                expand(format).rsplit(':').next()?.parse::<u64>().ok().map(Value::from)
            }
            ValueSource::Constant(_) | ValueSource::Request(_) | ValueSource::RequestSize => None,
        })
    }

    fn values(&self, mut value: impl FnMut(&ValueSource) -> Option<Value>) -> Map<String, Value> {
        self.0.iter().filter_map(|(name, source)| Some((name.to_string(), value(source)?))).collect()
    }
}

impl ValueSource {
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
