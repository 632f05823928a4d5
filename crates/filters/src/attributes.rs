//! Looks up Envoy's *attributes*, such as `request.url_path` or `source.address`, while a request passes the filters. CEL
//! expressions and external processors refer to them.
//!
//! Source: Envoy's documentation, "Attributes".

use std::borrow::Cow;

use portcullis_cel::{Attribute, AttributeValue};
use portcullis_http1::RequestHead;

use crate::host::Host;

/// The value of an attribute. `None` if the request lacks it, or if it is not known before the request is forwarded.
pub(crate) fn value(host: &mut impl Host, attribute: &Attribute) -> Option<AttributeValue> {
    let text_value = |bytes: &[u8]| AttributeValue::Text(String::from_utf8_lossy(bytes).into_owned());
    let mut client = host.client_address();
    client.set_ip(client.ip().to_canonical());

    Some(match attribute {
        Attribute::RequestHeader(name) if &**name == ":scheme" => {
            text_value(if host.connection().is_tls { b"https" } else { b"http" })
        }
        Attribute::RequestHeader(name) => text_value(&header(host.request(), name)?),
        Attribute::UrlPath => text_value(host.request().path()),
        Attribute::Query => text_value(host.request().query().unwrap_or_default()),
        Attribute::Protocol => text_value(host.request().version().as_str().as_bytes()),
        Attribute::SourceAddress => AttributeValue::Text(client.to_string()),
        Attribute::SourcePort => AttributeValue::Number(client.port().into()),
        Attribute::DestinationPort => AttributeValue::Number(host.connection().port.into()),
        Attribute::ServerName => text_value(host.connection().server_name.unwrap_or_default().as_bytes()),
        Attribute::MutualTls => AttributeValue::Json(host.connection().is_mutual_tls.into()),
        Attribute::Metadata(namespace) => AttributeValue::Json(host.metadata().get([&**namespace])?),
        _ => return None,
    })
}

/// A header, `:method`, `:authority` or `:path`, by its name in lower case. Repeated headers are joined by commas.
pub(crate) fn header<'r>(request: &'r RequestHead, name: &str) -> Option<Cow<'r, [u8]>> {
    match name {
        ":method" => Some(request.method_name().into()),
        ":authority" | "host" => request.authority().map(Cow::Borrowed),
        ":path" => Some(request.path_and_query()),
        // Upgrade is hop-by-hop, and so no longer among the fields.
        "upgrade" => request.upgrade().map(Cow::Borrowed),
        _ => {
            let mut values = request.fields.get_all(name.as_bytes());
            let mut joined = Cow::Borrowed(values.next()?);
            for value in values {
                joined.to_mut().extend(b",".iter().chain(value));
            }
            Some(joined)
        }
    }
}
