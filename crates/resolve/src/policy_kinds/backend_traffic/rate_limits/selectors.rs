//! The `clientSelectors` of a rate limit rule.

use std::sync::Arc;

use ipnet::IpNet;
use portcullis_api::FieldPath;
use portcullis_api::backend_traffic_policy::rate_limit::{
    self as api, SourceSelectorType, ValueSelectorType,
};
use portcullis_model::{ClientSelector, Invertible, PathMatch, SourceSelector, ValueMatch, ValueSelector};

use crate::base::validator::Validator;

/// Combines all selectors of a rule into one. As in Envoy Gateway, only the last `path` and the last `sourceCIDR` count.
pub(super) fn selector(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    sources: &[api::ClientSelector],
) -> Option<ClientSelector> {
    // Go from the last selector to the first. The first `path` or `sourceCIDR` that we meet is then the one that counts.
    let mut combined = ClientSelector::default();
    for (index, source) in sources.iter().enumerate().rev() {
        prepend_selector(validator, &path.index(index), source, &mut combined);
    }

    // If the user wrote selectors but none has a usable condition, the result is empty. That would make the rule apply to
    // every request, which is not what was meant.
    if combined.is_empty() && !sources.is_empty() {
        return validator.invalid(path, "no selector has a valid condition");
    }
    Some(combined)
}

/// Puts the conditions of one selector before those of the later selectors, which are in `combined`.
fn prepend_selector(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::ClientSelector,
    combined: &mut ClientSelector,
) {
    let headers = validator.each(&path.field("headers"), &source.headers, |validator, path, header| {
        let name = validator.header_name(&path.field("name"), &header.name)?;
        Some((name, value_selector(validator, path, header)?))
    });
    let query =
        validator.each(&path.field("queryParams"), &source.query_params, |validator, path, parameter| {
            Some((Arc::clone(&parameter.name), value_selector(validator, path, parameter)?))
        });
    let methods = source
        .methods
        .iter()
        .map(|method| Invertible { condition: method.value.as_str().into(), invert: method.invert });
    combined.headers.splice(..0, headers);
    combined.query.splice(..0, query);
    combined.methods.splice(..0, methods);

    if let Some(path_condition) = &source.path {
        if combined.path.is_some() {
            validator.ignored(&path.field("path"), "a later selector has a path");
        } else {
            combined.path = path_selector(validator, &path.field("path"), path_condition);
        }
    }
    if let Some(cidr) = &source.source_cidr {
        if combined.source.is_some() {
            validator.ignored(&path.field("sourceCIDR"), "a later selector has a sourceCIDR");
        } else {
            combined.source = source_selector(validator, &path.field("sourceCIDR"), cidr);
        }
    }
}

/// Converts the condition on the value of a header or query parameter.
fn value_selector(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::ValueSelector,
) -> Option<ValueSelector> {
    let value_path = path.field("value");
    let condition = match (&source.match_type, &source.value) {
        (ValueSelectorType::Distinct, None) if !source.invert => return Some(ValueSelector::Distinct),
        (ValueSelectorType::Distinct, _) => {
            return validator.invalid(path, "type Distinct takes neither value nor invert");
        }
        (_, None) => return validator.required(&value_path, None),
        (ValueSelectorType::Exact, Some(value)) => ValueMatch::Exact(Arc::clone(value)),
        (ValueSelectorType::RegularExpression, Some(value)) => {
            ValueMatch::Regex(validator.pattern(&value_path, value)?)
        }
        (ValueSelectorType::Other(other), _) => return validator.unknown(&path.field("type"), other),
    };
    Some(ValueSelector::Match(Invertible { condition, invert: source.invert }))
}

fn path_selector(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::PathSelector,
) -> Option<Invertible<PathMatch>> {
    let condition = validator.path_match(path, &source.match_type, &source.value)?;
    Some(Invertible { condition, invert: source.invert })
}

fn source_selector(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::SourceSelector,
) -> Option<SourceSelector> {
    let Ok(network) = source.value.parse::<IpNet>() else {
        return validator.invalid(&path.field("value"), format_args!("{:?} is not a CIDR", source.value));
    };
    let distinct = match &source.match_type {
        SourceSelectorType::Exact => false,
        SourceSelectorType::Distinct => true,
        SourceSelectorType::Other(other) => return validator.unknown(&path.field("type"), other),
    };
    Some(SourceSelector { network: network.trunc(), invert: source.invert, distinct })
}
