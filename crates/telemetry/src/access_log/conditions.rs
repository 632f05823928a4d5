//! The CEL conditions of access logs, and the values of the attributes that they read.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use arc_swap::ArcSwap;
use portcullis_cel::{Attribute, AttributeValue, Condition};
use portcullis_model::{AccessLog, Field, Operator};

use super::Values;

static PATH: LazyLock<Operator> = LazyLock::new(|| Operator::Request(field(&":path".into())));

/// The compiled conditions of all logs, by their source.
#[derive(Default)]
pub(super) struct LogConditions(ArcSwap<HashMap<Arc<str>, Arc<Condition>>>);

impl LogConditions {
    /// Compiles the new conditions of these logs, and drops the unused ones.
    pub(super) fn update(&self, logs: &[&AccessLog]) {
        let before = self.0.load();
        let mut compiled = HashMap::new();
        for source in logs.iter().flat_map(|log| &log.conditions) {
            if !compiled.contains_key(source) {
                let condition =
                    before.get(source).cloned().or_else(|| Condition::new(source).ok().map(Arc::new));
                compiled.extend(condition.map(|condition| (Arc::clone(source), condition)));
            }
        }
        if !(compiled.is_empty() && before.is_empty()) {
            self.0.store(Arc::new(compiled));
        }
    }

    /// Whether the log takes this entry. A condition that does not compile counts as true, so that no line is lost.
    pub(super) fn accepts(&self, log: &AccessLog, values: &Values<'_>) -> bool {
        let holds = |condition: &Arc<Condition>| condition.holds(|attribute| value(attribute, values));
        log.conditions.is_empty()
            || log.conditions.iter().any(|source| self.0.load().get(source).is_none_or(holds))
    }
}

/// The operators for the headers that a log's conditions read, which have to be captured.
pub(crate) fn header_operators(log: &AccessLog) -> Vec<Operator> {
    let conditions: Vec<_> = log.conditions.iter().filter_map(|source| Condition::new(source).ok()).collect();
    let operator = |attribute: &Attribute| match attribute {
        Attribute::RequestHeader(name) => Some(Operator::Request(field(name))),
        Attribute::ResponseHeader(name) => Some(Operator::Response(field(name))),
        Attribute::UrlPath | Attribute::Query => Some(PATH.clone()),
        _ => None,
    };
    conditions.iter().flat_map(Condition::attributes).filter_map(operator).collect()
}

fn field(name: &Arc<str>) -> Field {
    Field { name: Arc::clone(name), otherwise: None }
}

/// An attribute has the value of the format operator with the same meaning.
fn value(attribute: &Attribute, values: &Values<'_>) -> Option<AttributeValue> {
    let written = |operator: &Operator| {
        let mut text = String::new();
        values.write(operator, &mut text).then_some(text)
    };
    let text = |operator| written(&operator).map(AttributeValue::Text);
    let number = |operator| written(&operator)?.parse().ok().map(AttributeValue::Number);
    let (started, destination) = match values {
        Values::Request(entry, captured) => (entry.started, captured.destination),
        Values::InFlight(request) => (request.entry.started, None),
        Values::Session(entry) => (entry.started, None),
    };
    match attribute {
        Attribute::RequestHeader(name) => text(Operator::Request(field(name))),
        Attribute::UrlPath => Some(AttributeValue::Text(written(&PATH)?.split('?').next()?.to_owned())),
        Attribute::Query => {
            Some(AttributeValue::Text(written(&PATH)?.split_once('?').unwrap_or_default().1.to_owned()))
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
        Attribute::ServerName => {
            Some(AttributeValue::Text(written(&Operator::ServerName).unwrap_or_default()))
        }
        Attribute::TerminationDetails => text(Operator::ConnectionTerminationDetails),
        Attribute::UpstreamAddress => text(Operator::UpstreamHost),
        Attribute::UpstreamPort => {
            written(&Operator::UpstreamHost)?.rsplit_once(':')?.1.parse().ok().map(AttributeValue::Number)
        }
        Attribute::UpstreamFailureReason => text(Operator::UpstreamTransportFailureReason),
        Attribute::UpstreamAttempts => number(Operator::UpstreamAttempts),
        Attribute::ClusterName => text(Operator::UpstreamCluster),
        Attribute::RouteName => text(Operator::RouteName),
        Attribute::MutualTls | Attribute::Metadata(_) => None, // a log's condition cannot name them
    }
}
