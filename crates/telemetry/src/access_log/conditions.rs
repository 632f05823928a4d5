//! The CEL conditions that decide which entries an access log takes, and the values of the attributes that they read.
//!
//! Most attributes mean the same as one of the `%OPERATOR%`s of log formats, and get their value from that operator.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use arc_swap::ArcSwap;
use portcullis_cel::{Attribute, AttributeValue, Condition};
use portcullis_model::{AccessLog, Field, Operator};

use super::Values;

/// The format operator that yields a request's path with its query.
static PATH_OPERATOR: LazyLock<Operator> = LazyLock::new(|| Operator::Request(field(&":path".into())));

/// The compiled conditions of all logs, by their source text.
#[derive(Default)]
pub(super) struct LogConditions(ArcSwap<HashMap<Arc<str>, Arc<Condition>>>);

impl LogConditions {
    /// Compiles the new conditions of these logs, and drops the unused ones. A condition that does not compile is left out.
    pub(super) fn update(&self, logs: &[&AccessLog]) {
        let previous = self.0.load();
        let mut compiled = HashMap::new();
        for source in logs.iter().flat_map(|log| &log.conditions) {
            if compiled.contains_key(source) {
                continue;
            }
            if let Some(condition) = previous.get(source) {
                compiled.insert(Arc::clone(source), Arc::clone(condition));
            } else if let Ok(condition) = Condition::new(source) {
                compiled.insert(Arc::clone(source), Arc::new(condition));
            }
        }

        // This runs for every configuration update, also if no log has a condition. Replacing one empty map by another would
        // change nothing, so that case saves the allocation and the write to the `ArcSwap`.
        if !compiled.is_empty() || !previous.is_empty() {
            self.0.store(Arc::new(compiled));
        }
    }

    /// Whether `log` takes the entry that `values` describes: it has no conditions, or at least one of them holds.
    ///
    /// A condition that does not compile counts as true, so that no line is lost.
    pub(super) fn accepts(&self, log: &AccessLog, values: &Values<'_>) -> bool {
        if log.conditions.is_empty() {
            return true;
        }
        log.conditions.iter().any(|source| match self.0.load().get(source) {
            Some(condition) => condition.holds(|attribute| attribute_value(attribute, values)),
            None => true,
        })
    }
}

/// The format operators for the headers that a log's conditions read. A request's headers are gone by the time it is logged,
/// so the caller uses this list to decide which headers to copy in advance.
pub(crate) fn header_operators(log: &AccessLog) -> Vec<Operator> {
    let conditions: Vec<_> = log.conditions.iter().filter_map(|source| Condition::new(source).ok()).collect();
    conditions.iter().flat_map(Condition::attributes).filter_map(header_operator).collect()
}

/// The format operator for the header that `attribute` reads. `None` if it reads no header.
fn header_operator(attribute: &Attribute) -> Option<Operator> {
    match attribute {
        Attribute::RequestHeader(name) => Some(Operator::Request(field(name))),
        Attribute::ResponseHeader(name) => Some(Operator::Response(field(name))),
        Attribute::UrlPath | Attribute::Query => Some(PATH_OPERATOR.clone()),
        _ => None,
    }
}

fn field(name: &Arc<str>) -> Field {
    Field { name: Arc::clone(name), otherwise: None }
}

/// The value of a format operator as text. `None` if the operator has no value for this entry.
fn operator_text(operator: &Operator, values: &Values<'_>) -> Option<String> {
    let mut text = String::new();
    let has_value = values.write(operator, &mut text);
    has_value.then_some(text)
}

/// The value of a CEL attribute, which is that of the format operator with the same meaning. `None` if the entry has no
/// such value.
fn attribute_value(attribute: &Attribute, values: &Values<'_>) -> Option<AttributeValue> {
    let text = |operator| operator_text(&operator, values).map(AttributeValue::Text);
    let number = |operator| operator_text(&operator, values)?.parse().ok().map(AttributeValue::Number);
    let (started, destination) = match values {
        Values::Request(entry, captured) => (entry.started, captured.destination),
        Values::InFlight(request) => (request.entry.started, None),
        Values::Session(entry) => (entry.started, None),
    };

    match attribute {
        Attribute::RequestHeader(name) => text(Operator::Request(field(name))),
        Attribute::UrlPath => {
            let target = operator_text(&PATH_OPERATOR, values)?;
            let path = target.split('?').next()?;
            Some(AttributeValue::Text(path.to_owned()))
        }
        Attribute::Query => {
            let target = operator_text(&PATH_OPERATOR, values)?;
            let (_, query) = target.split_once('?').unwrap_or_default();
            Some(AttributeValue::Text(query.to_owned()))
        }
        Attribute::Protocol => text(Operator::Protocol),
        Attribute::Duration => Some(AttributeValue::Duration(started.elapsed())),
        Attribute::RequestSize => number(Operator::BytesReceived),
        Attribute::ResponseHeader(name) => text(Operator::Response(field(name))),
        // As in Envoy, there is no code without a response.
        Attribute::ResponseCode => {
            number(Operator::ResponseCode).filter(|code| *code != AttributeValue::Number(0))
        }
        Attribute::ResponseCodeDetails => text(Operator::ResponseCodeDetails),
        Attribute::ResponseSize => number(Operator::BytesSent),
        Attribute::SourceAddress => text(Operator::ClientAddress),
        Attribute::SourcePort => number(Operator::ClientPort),
        Attribute::DestinationAddress => destination.map(|mut address| {
            address.set_ip(address.ip().to_canonical());
            AttributeValue::Text(address.to_string())
        }),
        Attribute::DestinationPort => {
            destination.map(|address| AttributeValue::Number(address.port().into()))
        }

        // Without an SNI, the server name is the empty string and not a missing value.
        Attribute::ServerName => {
            let server_name = operator_text(&Operator::ServerName, values).unwrap_or_default();
            Some(AttributeValue::Text(server_name))
        }
        Attribute::TerminationDetails => text(Operator::ConnectionTerminationDetails),
        Attribute::UpstreamAddress => text(Operator::UpstreamHost),
        Attribute::UpstreamPort => {
            let address = operator_text(&Operator::UpstreamHost, values)?;
            let (_, port) = address.rsplit_once(':')?;
            port.parse().ok().map(AttributeValue::Number)
        }
        Attribute::UpstreamFailureReason => text(Operator::UpstreamTransportFailureReason),
        Attribute::UpstreamAttempts => number(Operator::UpstreamAttempts),
        Attribute::ClusterName => text(Operator::UpstreamCluster),
        Attribute::RouteName => text(Operator::RouteName),
        // The condition of an access log cannot use these attributes.
        Attribute::MutualTls | Attribute::Metadata(_) => None,
    }
}
