//! Tracks which values of a traced request (the *query*) are unknown, and why.
//!
//! The user may not have given the client's address, and some values, such as a request ID, are only generated at run
//! time. If a filter reads such a value, its result cannot be trusted, and the trace must say so.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_filters::preparation::RequestSource;
use portcullis_model::{
    ClientOptions, FormatString, Listener, Operator, Part, Substitution, Template, TemplatePart,
};

use crate::trace::preparation::{Client, QuerySource};
use crate::trace::unjudged::{Cause, Scope, Unjudged};

/// The reasons why a value is unknown. Empty if the value is known.
pub(super) type Causes = BTreeSet<Cause>;

/// For each value that filters may read, why it is not known. A value without an entry is known.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct UnknownInputs {
    client_address: Causes,
    /// Request headers, by name in lower case.
    headers: BTreeMap<String, Causes>,
    /// The variables of snippets, by name.
    variables: BTreeMap<String, Causes>,
    /// The capture groups `$1` to `$9` of snippets.
    pub(super) groups: Causes,
}

impl UnknownInputs {
    /// The values that are unknown when a request reaches its first filter.
    pub(super) fn new(options: &ClientOptions, source: &QuerySource<'_>) -> UnknownInputs {
        let mut unknown = UnknownInputs::from_early_headers(options);
        // The ID is unknown if the proxy generates one. If the listener has no setting for the request ID, whether a
        // client's ID is kept can depend on the rule and on who the client is, so it is treated as unknown then too.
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

    /// Marks as unknown the headers that a listener sets before routing, if their values contain command operators such
    /// as `%START_TIME%`.
    pub(super) fn from_early_headers(options: &ClientOptions) -> UnknownInputs {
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

    /// Why the header with this name in lower case is not known.
    pub(super) fn header_causes(&self, name: &str) -> Causes {
        self.headers.get(name).cloned().unwrap_or_default()
    }

    /// Why the value of a snippet's template is not known.
    pub(super) fn template_causes(&self, template: &Template) -> Causes {
        template.0.iter().flat_map(|part| self.template_part_causes(part)).collect()
    }

    fn template_part_causes(&self, part: &TemplatePart) -> Causes {
        match part {
            TemplatePart::ClientIp => self.client_address.clone(),
            TemplatePart::Header(name) => self.header_causes(name.as_str()),
            TemplatePart::Cookie(_) => self.header_causes("cookie"),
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
        }
    }

    /// Why the value of a format string with command operators is not known.
    pub(super) fn format_causes(&self, format: &FormatString) -> Causes {
        format.parts().iter().flat_map(|part| self.format_part_causes(part)).collect()
    }

    fn format_part_causes(&self, part: &Part) -> Causes {
        match part {
            Part::Literal(_) | Part::Operator { operator: Operator::ServerName, .. } => Causes::new(),
            Part::Operator { operator: Operator::ClientIp | Operator::PeerIp, .. } => {
                self.client_address.clone()
            }
            Part::Operator { operator: Operator::Request(field), .. } => {
                let mut causes = self.header_causes(&field.name);
                if let Some(fallback_name) = &field.otherwise {
                    causes.extend(self.header_causes(fallback_name));
                }
                causes
            }
            Part::Operator { .. } => Causes::from([Cause::GeneratedValues]),
        }
    }

    /// Checks whether any rule of the listener matches on an unknown header. If so, the choice of rule cannot be
    /// judged, and this returns one record for each cause. The time is linear in the number of rules.
    pub(super) fn read_by_matches(&self, listener: &Listener) -> Vec<Unjudged> {
        if self.headers.is_empty() {
            return Vec::new();
        }

        let rules = listener.routes.iter().chain(&listener.grpc_routes).flat_map(|route| &route.rules);
        let conditions = rules.flat_map(|rule| &rule.matches).flat_map(|matched| &matched.headers);
        let causes: Causes = conditions.flat_map(|header| self.header_causes(header.name.as_str())).collect();
        causes
            .into_iter()
            .map(|cause| Unjudged::unknown_input("route matching", cause, Scope::Rule))
            .collect()
    }
}
