//! Sets request headers for the backend from templates, whose variables depend on the request.
//!
//! Every Ingress has some such headers by default, so the common cases have faster paths:
//!
//! - If all values are constants or common variables, `try_apply_simple` sets them without allocating.
//! - If the values need only the request's head and the client's address, `try_on_request_head` expands them directly.
//! - Otherwise they need *state*, which is anything else about the request, and the async `on_request_head` runs.

use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;

use portcullis_http1::{Known, NameClass, RequestHead};
use portcullis_model::{ProxyHeaders, Template, TemplatePart};

use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, Next, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;
use crate::variables::{MAX_IP_BYTES, Variables, ip_text};

/// Room for the default headers, so that the buffer need not grow.
const INITIAL_BYTES: usize = 128;

#[derive(Debug)]
pub(crate) struct ProxyHeadersFilter {
    headers: Arc<ProxyHeaders>,
    /// Whether any value needs more than the request's head and the client's address.
    needs_state: bool,
    /// The headers in a form that is set without allocating. `None` unless all of them have such a form.
    simple: Option<Box<[SimpleHeader]>>,
}

impl HttpFilter for ProxyHeadersFilter {
    type Config = Arc<ProxyHeaders>;
    type State = Infallible;

    fn compile(config: &Self::Config, _: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        let needs_state = config.0.iter().any(|(_, value)| Variables::need_state(value));
        let simple = config.0.iter().map(|(name, value)| SimpleHeader::new(name.as_str(), value)).collect();
        Ok(ProxyHeadersFilter { headers: Arc::clone(config), needs_state, simple })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        let variables = if self.needs_state {
            Variables::new(host)
        } else {
            Variables::stateless(host.client_address().ip())
        };
        ExpandedHeaders::new(&self.headers, host.request(), &variables)?.apply(host.request());
        Ok(Next::Continue)
    }

    fn try_on_request_head(&self, request: &mut RequestHead, client: IpAddr) -> bool {
        if let Some(headers) = &self.simple
            && try_apply_simple(headers, request, client).is_some()
        {
            return true;
        }
        if self.needs_state {
            return false;
        }

        let Ok(expanded) = ExpandedHeaders::new(&self.headers, request, &Variables::stateless(client)) else {
            return false;
        };
        expanded.apply(request);
        true
    }
}

/// A header whose value is a constant or one common variable, like the default headers of an Ingress. It is set without
/// an allocation.
#[derive(Debug)]
struct SimpleHeader {
    name: Box<[u8]>,
    class: NameClass,
    value: SimpleValue,
}

#[derive(Debug)]
enum SimpleValue {
    Constant(Box<[u8]>),
    ClientIp,
    Authority,
    Scheme,
}

/// Longer values are left to [`ExpandedHeaders`].
const MAX_SIMPLE_BYTES: usize = 128;

impl SimpleHeader {
    /// `None` if the value is not simple.
    fn new(name: &str, template: &Template) -> Option<SimpleHeader> {
        let value = match &template.0[..] {
            [] => SimpleValue::Constant(Box::default()),
            // `ExpandedHeaders` trims values, so a text with surrounding whitespace is left to it.
            [TemplatePart::Text(text)]
                if text.len() <= MAX_SIMPLE_BYTES && text.trim_ascii().len() == text.len() =>
            {
                SimpleValue::Constant(text.as_bytes().into())
            }
            [TemplatePart::ClientIp] => SimpleValue::ClientIp,
            [TemplatePart::Authority] => SimpleValue::Authority,
            [TemplatePart::Header(name)] if name.as_str() == Known::XForwardedProto.name() => {
                SimpleValue::Scheme
            }
            _ => return None,
        };
        Some(SimpleHeader { name: name.as_bytes().into(), class: NameClass::of(name.as_bytes()), value })
    }
}

/// Sets the headers just as [`ExpandedHeaders`] would. Returns `None` and changes nothing if the request's authority is
/// too long, or its scheme is unusual.
fn try_apply_simple(headers: &[SimpleHeader], request: &mut RequestHead, client: IpAddr) -> Option<()> {
    // The authority is copied, because it borrows from the request, which is about to change.
    let mut authority_buffer = [0; MAX_SIMPLE_BYTES];
    let received_authority = request.authority().unwrap_or_default();
    let authority = authority_buffer.get_mut(..received_authority.len())?;
    authority.copy_from_slice(received_authority);

    let mut ip_buffer = [0; MAX_IP_BYTES];
    let ip = ip_text(client.to_canonical(), &mut ip_buffer);
    let scheme = usual_scheme(request)?;
    request.fields.remove_all_with_aliases(&headers.iter().map(|header| &*header.name));
    for header in headers {
        let value = match &header.value {
            SimpleValue::Constant(text) => text,
            SimpleValue::ClientIp => ip,
            SimpleValue::Authority => &*authority,
            SimpleValue::Scheme => scheme,
        };
        if !value.is_empty() {
            request.fields.push_classified(&header.name, header.class, value);
        }
    }
    Some(())
}

/// The scheme in `X-Forwarded-Proto`. `None` unless that is one line with `http` or `https`.
fn usual_scheme(request: &RequestHead) -> Option<&'static [u8]> {
    let mut values = request.fields.known_values(Known::XForwardedProto);
    match (values.next()?, values.next()) {
        (b"http", None) => Some(b"http"),
        (b"https", None) => Some(b"https"),
        _ => None,
    }
}

/// The values of [`ProxyHeaders`] for one request. All are expanded before any is set, so that none reads another's
/// result.
pub(crate) struct ExpandedHeaders<'h> {
    headers: &'h ProxyHeaders,
    /// The values, in the order of `headers`. Each follows its length, which takes four bytes.
    values: Vec<u8>,
}

impl<'h> ExpandedHeaders<'h> {
    pub(crate) fn new(
        headers: &'h ProxyHeaders,
        request: &RequestHead,
        variables: &Variables,
    ) -> Result<Self, Stop> {
        let mut values = Vec::with_capacity(INITIAL_BYTES);
        for (_, template) in &headers.0 {
            let start = values.len();

            // The length is filled in once the value has been expanded.
            values.extend_from_slice(&[0; 4]);
            variables.append(&mut values, template, request)?;
            if let Some((length, value)) = values.get_mut(start..).and_then(<[u8]>::split_first_chunk_mut) {
                *length = u32::try_from(value.len()).unwrap_or_default().to_ne_bytes();
            }
        }
        Ok(ExpandedHeaders { headers, values })
    }

    /// Sets the headers, or removes those whose value is empty. Also removes the client's headers whose names differ
    /// from ours only in `_` and `-`. A backend may take them for the headers that we set, which it trusts.
    pub(crate) fn apply(&self, request: &mut RequestHead) {
        let names = self.headers.0.iter().map(|(name, _)| name.as_str().as_bytes());
        request.fields.remove_all_with_aliases(&names);
        for (name, value) in names.zip(self.values()).filter(|(_, value)| !value.is_empty()) {
            request.fields.push(name, value);
        }
    }

    fn values(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = self.values.as_slice();
        std::iter::from_fn(move || {
            let (length, after_length) = rest.split_first_chunk()?;
            let (value, after_value) = after_length.split_at_checked(u32::from_ne_bytes(*length) as usize)?;
            rest = after_value;
            Some(value.trim_ascii())
        })
    }
}

#[cfg(test)]
mod tests {
    use portcullis_http1::RequestParser;
    use portcullis_model::HeaderName;

    use super::*;

    #[test]
    fn simple_values_give_what_their_expansion_gives() {
        let name = |name| HeaderName::new(name).unwrap();
        let entries = [
            ("x-real-ip", vec![TemplatePart::ClientIp]),
            ("x-forwarded-host", vec![TemplatePart::Authority]),
            ("x-forwarded-proto", vec![TemplatePart::Text("ftp".into())]),
            ("x-scheme", vec![TemplatePart::Header(name("x-forwarded-proto"))]),
            ("proxy", vec![]),
        ];
        let headers = ProxyHeaders(entries.map(|(header, parts)| (name(header), Template(parts))).into());
        let compiled: Vec<_> =
            headers.0.iter().map(|(name, value)| SimpleHeader::new(name.as_str(), value).unwrap()).collect();
        for (client, host, fields, is_simple) in [
            ("::ffff:10.0.0.1", "a.test:8080", "x-forwarded-proto: http\r\nX_Real_IP: 1\r\nproxy: p", true),
            ("2001:db8::1", "a.test", "x-forwarded-proto: https", true),
            ("10.0.0.1", &"a".repeat(129), "x-forwarded-proto: http", false),
            ("10.0.0.1", "a.test", "x-forwarded-proto: http\r\nx-forwarded-proto: https", false),
            ("10.0.0.1", "a.test", "x-forwarded-proto: wss", false),
        ] {
            let (client, text) =
                (client.parse().unwrap(), format!("GET / HTTP/1.1\r\nhost: {host}\r\n{fields}\r\n\r\n"));
            let [mut simple, mut expected] = [(); 2].map(|()| {
                let mut head = RequestHead::new();
                RequestParser::default().parse(text.as_bytes(), &mut head).unwrap().unwrap();
                head
            });
            assert_eq!(try_apply_simple(&compiled, &mut simple, client).is_some(), is_simple, "{text}");
            if is_simple {
                ExpandedHeaders::new(&headers, &expected, &Variables::stateless(client))
                    .unwrap()
                    .apply(&mut expected);
            }
            assert!(simple.fields.iter().eq(expected.fields.iter()), "{text}");
        }
    }
}
