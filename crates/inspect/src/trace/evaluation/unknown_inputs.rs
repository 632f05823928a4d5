//! The values of a request that a query does not determine, and why.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_filters::preparation::RequestSource;
use portcullis_model::{
    ClientOptions, FormatString, Listener, Operator, Part, Substitution, Template, TemplatePart,
};

use crate::trace::preparation::{Client, QuerySource};
use crate::trace::unjudged::{Cause, Scope, Unjudged};

/// Why a value is not known. Empty if it is.
pub(super) type Causes = BTreeSet<Cause>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct UnknownInputs {
    client_address: Causes,
    /// By name in lower case.
    headers: BTreeMap<String, Causes>,
    /// Those of snippets, by name.
    variables: BTreeMap<String, Causes>,
    /// `$1` to `$9`.
    pub(super) groups: Causes,
}

impl UnknownInputs {
    pub(super) fn new(options: &ClientOptions, source: &QuerySource<'_>) -> UnknownInputs {
        let mut unknown = UnknownInputs::of_early_headers(options);
        // Without a setting, only a trusted proxy keeps its ID.
        if source.has_generated_id || options.headers.request_id.is_none() {
            unknown.add_header("x-request-id", [Cause::GeneratedValues]);
        }
        if source.has_verified_certificate() {
            unknown.add_header("x-forwarded-client-cert", [Cause::GeneratedValues]);
        }
        if source.client == Client::Unspecified {
            unknown.client_address.insert(Cause::ClientAddress);
            unknown.add_header("x-forwarded-for", [Cause::ClientAddress]);
        }
        unknown
    }

    /// The headers that a listener sets to values with command operators.
    pub(super) fn of_early_headers(options: &ClientOptions) -> UnknownInputs {
        let early = &options.headers.early_request;
        let mut unknown = UnknownInputs::default();
        for (name, value) in early.written() {
            if value.parts().iter().any(|part| matches!(part, Part::Operator { .. })) {
                unknown.add_header(name.as_str(), [Cause::GeneratedValues]);
            }
        }
        unknown
    }

    pub(super) fn add_header(&mut self, name: &str, causes: impl IntoIterator<Item = Cause>) {
        self.headers.entry(name.to_owned()).or_default().extend(causes);
    }

    pub(super) fn add_variable(&mut self, name: &str, causes: impl IntoIterator<Item = Cause>) {
        self.variables.entry(name.to_owned()).or_default().extend(causes);
    }

    pub(super) fn of_header(&self, name: &str) -> Causes {
        self.headers.get(name).cloned().unwrap_or_default()
    }

    pub(super) fn of_template(&self, template: &Template) -> Causes {
        let of_part = |part: &TemplatePart| match part {
            TemplatePart::ClientIp => self.client_address.clone(),
            TemplatePart::Header(name) => self.of_header(name.as_str()),
            TemplatePart::Cookie(_) => self.of_header("cookie"),
            TemplatePart::Variable(name) if Substitution::GROUP_NAMES.contains(&&**name) => {
                self.groups.clone()
            }
            TemplatePart::Variable(name) => self.variables.get(&**name).cloned().unwrap_or_default(),
            TemplatePart::Text(_)
            | TemplatePart::Authority
            | TemplatePart::Host
            | TemplatePart::Method
            | TemplatePart::Target
            | TemplatePart::EscapedTarget
            | TemplatePart::Path
            | TemplatePart::Query
            | TemplatePart::QuerySeparator
            | TemplatePart::Parameter(_) => Causes::new(),
        };
        template.0.iter().flat_map(of_part).collect()
    }

    pub(super) fn of_format(&self, format: &FormatString) -> Causes {
        let of_part = |part: &Part| match part {
            Part::Literal(_) | Part::Operator { operator: Operator::ServerName, .. } => Causes::new(),
            Part::Operator { operator: Operator::ClientIp | Operator::PeerIp, .. } => {
                self.client_address.clone()
            }
            Part::Operator { operator: Operator::Request(field), .. } => {
                let names = [&field.name].into_iter().chain(&field.otherwise);
                names.flat_map(|name| self.of_header(name)).collect()
            }
            Part::Operator { .. } => Causes::from([Cause::GeneratedValues]),
        };
        format.parts().iter().flat_map(of_part).collect()
    }

    /// What is in doubt because a rule of the listener matches on an unknown header. Linear in the number of its rules.
    pub(super) fn read_by_matches(&self, listener: &Listener) -> Vec<Unjudged> {
        if self.headers.is_empty() {
            return Vec::new();
        }
        let rules = listener.routes.iter().chain(&listener.grpc_routes).flat_map(|route| &route.rules);
        let conditions = rules.flat_map(|rule| &rule.matches).flat_map(|matched| &matched.headers);
        let causes: Causes = conditions.flat_map(|header| self.of_header(header.name.as_str())).collect();
        causes
            .into_iter()
            .map(|cause| Unjudged::unknown_input("route matching", cause, Scope::Rule))
            .collect()
    }
}
