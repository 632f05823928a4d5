//! `%OPERATOR%` in header modifiers. The Gateway API has only text there, but Envoy Gateway passes the values to Envoy.

use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_model::{
    Filter, FormatError, FormatString, HeaderModifier, HeaderName, HeaderValue, Part, Rule,
};

use crate::attachment::route_attachment::Attachment;
use crate::attachment::routes::ServedRoute;
use crate::base::causes::HEADER_OPERATOR_NOT_EXPANDED;
use crate::base::engine::{ENVOY_GATEWAY_CONTROLLER, Engine};
use crate::base::finding::Finding;
use crate::base::validator::envoy_only_operators;

/// Whether a route has operators, and this parent expands them.
pub(super) fn are_expanded(route: &ServedRoute, attachment: &Attachment) -> bool {
    is_envoy_gateway(attachment) && rules(route).iter().any(|rule| has_format(rule))
}

/// Marks the rules that have operators.
pub(super) fn enable(route: &mut ServedRoute) {
    let (ServedRoute::Http(route) | ServedRoute::Grpc(route)) = route else { return };
    for rule in Arc::make_mut(route).rules.iter_mut().filter(|rule| has_format(rule)) {
        Arc::make_mut(Arc::make_mut(rule).options.get_or_insert_default()).expands_header_operators = true;
    }
}

/// A warning for each value with an operator that some parent does not expand. Values may be secret, and are not shown.
pub(crate) fn findings(route: &ServedRoute, attachments: &[Attachment], engine: &Engine) -> Vec<Finding> {
    let problem = |value| match HeaderModifier::format(value) {
        _ if attachments.is_empty() || !has_operator(value) => None,
        _ if !attachments.iter().all(is_envoy_gateway) => {
            Some("is sent as text, as the Gateway API defines".to_owned())
        }
        None => Some("is sent as text: an operator is unknown, or not about the request".to_owned()),
        Some(_) if engine.capabilities.envoy_log_operators => None,
        Some(format) => {
            envoy_only_operators(&format).first().map(|name| format!("lacks %{name}%, which only Envoy has"))
        }
    };
    let all = rules(route).iter().flat_map(|rule| values(rule).map(|entry| (rule.id.index, entry)));
    all.filter_map(|(index, (name, value))| {
        let message = format!("the value of header {} {}", name.as_str(), problem(value)?);
        Some(Finding::new(
            &HEADER_OPERATOR_NOT_EXPANDED,
            FieldPath::of("spec").field("rules").index(index),
            message,
        ))
    })
    .collect()
}

/// Percent-encoded text such as `%C3%A9` has none.
fn has_operator(value: &HeaderValue) -> bool {
    let text = String::from_utf8_lossy(value.as_bytes());
    match FormatString::new(&text) {
        Ok(format) => format.parts().iter().any(|part| matches!(part, Part::Operator { .. })),
        Err(FormatError::Unknown(name)) => name.contains('_') || text.contains(&format!("%{name}(")),
        Err(FormatError::Malformed(_)) => text.contains(")%"),
        Err(_) => true,
    }
}

fn is_envoy_gateway(attachment: &Attachment) -> bool {
    attachment.controller.as_str() == ENVOY_GATEWAY_CONTROLLER
}

fn rules(route: &ServedRoute) -> &[Arc<Rule>] {
    if let ServedRoute::Http(route) | ServedRoute::Grpc(route) = route { &route.rules } else { &[] }
}

fn has_format(rule: &Rule) -> bool {
    values(rule).any(|(_, value)| HeaderModifier::format(value).is_some())
}

/// The headers that a rule or its backends set or add, if their value has a `%`.
fn values(rule: &Rule) -> impl Iterator<Item = &(HeaderName, HeaderValue)> {
    let filters = rule.filters.iter().chain(rule.backends().iter().flat_map(|backend| &backend.filters));
    let entries = filters.filter_map(|filter| match filter {
        Filter::RequestHeaders(modifier) | Filter::ResponseHeaders(modifier) => {
            Some(modifier.set.iter().chain(&modifier.add))
        }
        _ => None,
    });
    entries.flatten().filter(|(_, value)| value.as_bytes().contains(&b'%'))
}
