//! Stops requests from bypassing a protected rule with a path that the backend normalizes.
//!
//! A rule is *protected* if it has access control or a rate limit, or if it fails closed. Each of these is a
//! *protection*. For example, `//admin` does not match a protected `/admin` rule, but a backend may read it as `/admin`.
//! Such a request gets 400. This file builds Envoy filters that do what `ListenerTable::check_path` of
//! `portcullis-routing` does in Portcullis's own proxy.
//!
//! # The check
//!
//! The *variants* of a path are the other paths that a backend may read it as. Routes list their protections in their
//! metadata. The script `check.lua` matches routes again with each variant. It rejects the request if the variant's
//! route has a protection that the request's route lacks, or if the authorization rules of the request's route are
//! stricter for the variant.
//!
//! A Lua filter can match routes again only once, so there is one filter for each variant. Envoy finds per-route
//! configuration by filter name. So all these filters have the same name, and share the one script (and Lua VM) that
//! the route table configures under that name.
//!
//! The first filter also serves the rules of Ingresses, which must match a path with its slashes merged (as in
//! `ListenerTable::normalized_path`). The filter cannot move a request to the route that the merged path matches,
//! because Envoy has not created that route's filters. So it redirects to the merged path with 307.
//!
//! # Where the filters are
//!
//! The check must run after a Gateway listener's ExternalAuth filters, which may change which route matches, and before
//! a rule's filters.
//!
//! - Usually the filters are behind the [`gate`], a composite filter in the connection manager that creates them only
//!   for unusual paths. The gate is always present, but disabled unless the route table has the script. So protecting a
//!   rule changes no Envoy listener, and takes effect on open connections.
//! - If a Gateway listener has ExternalAuth, the filters are in the HTTP filter chain of each virtual host that has a
//!   protected rule ([`in_chain`]). Envoy supports no gate there.
//! - If a rule makes Envoy match routes again after the rule's filters, the filters are in that chain as well, because
//!   the gate sees only the first match.

mod path_condition;
mod proto;

use std::collections::BTreeMap;
use std::sync::Arc;

use envoy_types::pb::envoy::config::core::v3::TypedExtensionConfig;
use envoy_types::pb::envoy::config::route::v3::FilterConfig;
use envoy_types::pb::envoy::extensions::filters::http::composite::v3::{
    Composite, ExecuteFilterAction, FilterChainConfiguration,
};
use envoy_types::pb::envoy::extensions::filters::http::lua::v3::lua_per_route::Override;
use envoy_types::pb::envoy::extensions::filters::http::lua::v3::{Lua, LuaPerRoute};
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpFilter, http_filter,
};
use envoy_types::pb::envoy::r#type::matcher::v3::HttpRequestHeaderMatchInput;
use envoy_types::pb::google::protobuf::value::Kind;
use envoy_types::pb::google::protobuf::{Any, Struct, Value};
use envoy_types::pb::xds::core::v3::TypedExtensionConfig as XdsExtension;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::predicate::{
    MatchType, SinglePredicate, single_predicate,
};
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::{FieldMatcher, Predicate};
use envoy_types::pb::xds::r#type::matcher::v3::matcher::{MatcherList, MatcherType, OnMatch, on_match};
use envoy_types::pb::xds::r#type::matcher::v3::regex_matcher::{EngineType, GoogleRe2};
use envoy_types::pb::xds::r#type::matcher::v3::string_matcher::MatchPattern;
use envoy_types::pb::xds::r#type::matcher::v3::{Matcher, RegexMatcher, StringMatcher};
use portcullis_model::{Action, ConditionalProtection, Listener, MAX_PATH_VARIANTS, Protection, Rule};
use prost::Message;
use prost::bytes::Bytes;

pub(crate) use proto::Metadata;

use crate::names;
use crate::values::{any, boolean, text};

/// The name of the gate, which the filters behind it share.
const GATE_FILTER: &str = "portcullis.path_check";
/// The name of the filters in a virtual host's chain.
const IN_CHAIN_FILTER: &str = "portcullis.path_check_in_chain";
const SCRIPT: &str = include_str!("ambiguous_paths/check.lua");

/// Matches the request targets whose path has no variants: non-empty segments, and then an optional query. A segment has
/// only characters and escapes that no backend reads differently, so no `;`, `%2F` or `%5C`, for example.
///
/// The check runs for all other targets. These include targets that are not UTF-8, and targets with lower-case digits in
/// an escape, which Envoy does not normalize.
const UNAMBIGUOUS_PATH: &str = concat!(
    r"(?:/(?:[!$&-.0-:=@-Z_a-z~]|%(?:[016-9A-F][0-9A-F]|2[0235DE]|3[0-9CEF]|4[1-9A-F]|5[0-9ABD-F]))+)*/?",
    r"(?:\?[!-~]*)?"
);

/// The name of the filters that check a listener's requests. They are in the virtual hosts' chains if the listener has
/// filters of its own (ExternalAuth), and otherwise behind the gate.
fn filter_name(listener: &Listener) -> &'static str {
    if listener.filters.is_empty() { GATE_FILTER } else { IN_CHAIN_FILTER }
}

/// The gate: a composite filter in every connection manager, which runs the check only for paths that may be
/// ambiguous.
pub(crate) fn gate() -> HttpFilter {
    let filter_chain = Some(FilterChainConfiguration { typed_config: variant_filters("lua").collect() });
    let execute_filters = ExecuteFilterAction { filter_chain, ..ExecuteFilterAction::default() };
    let action = XdsExtension { name: "check".to_owned(), typed_config: Some(any(&execute_filters)) };

    let on_match = OnMatch { on_match: Some(on_match::OnMatch::Action(action)), ..OnMatch::default() };
    let matchers =
        vec![FieldMatcher { predicate: Some(ambiguous_path_predicate()), on_match: Some(on_match) }];
    let matcher =
        Matcher { matcher_type: Some(MatcherType::MatcherList(MatcherList { matchers })), on_no_match: None };

    let composite = Composite { matcher: Some(matcher), ..Composite::default() };
    HttpFilter {
        name: GATE_FILTER.to_owned(),
        disabled: true,
        config_type: Some(http_filter::ConfigType::TypedConfig(any(&composite))),
        ..HttpFilter::default()
    }
}

/// Matches the requests whose target is not an `UNAMBIGUOUS_PATH`.
fn ambiguous_path_predicate() -> Predicate {
    let input = HttpRequestHeaderMatchInput { header_name: ":path".to_owned() };
    let regex = RegexMatcher {
        regex: UNAMBIGUOUS_PATH.to_owned(),
        engine_type: Some(EngineType::GoogleRe2(GoogleRe2 {})),
    };
    let value = StringMatcher { match_pattern: Some(MatchPattern::SafeRegex(regex)), ignore_case: false };
    let unambiguous = MatchType::SinglePredicate(SinglePredicate {
        input: Some(XdsExtension { name: "path".to_owned(), typed_config: Some(any(&input)) }),
        matcher: Some(single_predicate::Matcher::ValueMatch(value)),
    });
    Predicate {
        match_type: Some(MatchType::NotMatcher(Box::new(Predicate { match_type: Some(unambiguous) }))),
    }
}

/// Whether this rule makes it necessary to check the paths of its listener's requests: it is protected, or it is an
/// Ingress's rule that needs the redirect to the path with merged slashes.
pub(crate) fn is_needed_for(rule: &Rule) -> bool {
    rule.is_protected() || rule.handling().merges_slashes
}

/// The check's filters for the chain of a virtual host that [needs](is_needed_for) them. They belong after the filters
/// that may change the route.
pub(crate) fn in_chain(listener: &Listener) -> impl Iterator<Item = TypedExtensionConfig> {
    variant_filters(filter_name(listener))
}

/// One Lua filter for each variant. The script comes from the route table, and reads from `n` in the filter's context
/// which variant to check.
fn variant_filters(name: &'static str) -> impl Iterator<Item = TypedExtensionConfig> {
    (1u32..).take(MAX_PATH_VARIANTS).map(move |number| {
        // The number is given as a string, which encodes shorter than a protobuf double. That matters because every
        // filter chain of a listener repeats these filters.
        let number = Value { kind: Some(Kind::StringValue(number.to_string())) };
        let lua = Lua {
            clear_route_cache: Some(boolean(false)),
            filter_context: Some(Struct { fields: [("n".to_owned(), number)].into() }),
            ..Lua::default()
        };
        TypedExtensionConfig { name: name.to_owned(), typed_config: Some(any(&lua)) }
    })
}

/// The metadata of a rule's routes, which `check.lua` reads. `None` if it has no fields.
pub(crate) fn rule_metadata(rule: &Rule, listener: &Listener) -> Option<Metadata> {
    let mut fields: Vec<_> = rule.conditional_protections().map(protection_field).collect();

    // The paths that the rule's authorization is stricter for.
    if let Some(conditions) = rule.authorization().and_then(path_condition::restricted_paths) {
        fields.push(("restricted".to_owned(), conditions));
    }

    // A route that responds locally sends nothing to a backend, so the script does not require a rate limit of it.
    let responds_without_backend = !matches!(rule.action, Action::Forward(_));
    if responds_without_backend {
        fields.push(flag("local"));
    }

    // An authorization service that is told the path may decode it, and let the request pass because it seems to lead to
    // another backend. So a variant that leads to other backends counts as having a different protection.
    if let Some(backends) = rule.backends_authorized_by_path() {
        fields.push(flag(format!("backends/{}", names::digest(&backends))));
    }
    // Only the rules of Ingresses merge slashes. The rule's identity lets the script see whether the merged path leads
    // to another rule.
    if rule.handling().merges_slashes {
        let identity = format!("{}/{}", rule.id.route, rule.id.index);
        fields.push(("ingress".to_owned(), Kind::StringValue(identity)));
    }

    if fields.is_empty() {
        return None;
    }
    Some(Metadata::default().with(filter_name(listener), fields))
}

/// The metadata field for a protection. The script compares the protections of two routes by field name, so the name
/// includes a digest of the protection's settings. The value is the condition for the paths that the protection covers,
/// or `true` for all paths.
fn protection_field(conditional: ConditionalProtection<'_>) -> (String, Kind) {
    let (name, paths) = match conditional.protection {
        Protection::Closed => flag("closed"),
        Protection::ExternalAuth(auth) => flag(format!("auth/{}", names::digest(auth))),
        Protection::Filter(filter) => flag(format!("{}/{}", filter.kind(), names::digest(filter))),
        Protection::RateLimit { limit, paths } => {
            let name = format!("limit/{}", names::digest(&(limit, paths)));
            (name, paths.map_or(Kind::BoolValue(true), path_condition::encode))
        }
    };

    // A protection that some client networks skip differs from the same one without exceptions.
    match conditional.skipped_by {
        Some(networks) => (format!("{name}/{}", names::digest(&networks)), paths),
        None => (name, paths),
    }
}

/// The metadata of a virtual host. It lists `uneven_domains`: the hostnames whose rules are not all protected alike.
/// `None` if there are no such hostnames.
///
/// A path may have more variants than there are filters to check them. The script rejects such a path only on these
/// hostnames, because on any other hostname every variant leads to the same protections.
pub(crate) fn host_metadata(uneven_domains: &[String], listener: &Listener) -> Option<Metadata> {
    if uneven_domains.is_empty() {
        return None;
    }
    Some(Metadata::default().with(filter_name(listener), uneven_domains.iter().map(flag)))
}

/// A metadata field whose value is `true`.
fn flag(name: impl Into<String>) -> (String, Kind) {
    (name.into(), Kind::BoolValue(true))
}

/// The metadata of a route whose requests are not checked, because no rule serves them: the 404 route, and responses to
/// CORS preflights.
pub(crate) fn exempt(listener: &Listener) -> Option<Metadata> {
    Some(Metadata::default().with(filter_name(listener), [flag("exempt")]))
}

/// The per-route configuration that skips the check, for requests without a path.
pub(crate) fn disabled(listener: &Listener) -> (String, Any) {
    let config = match filter_name(listener) {
        // The gate is a composite filter, which is disabled by the generic `FilterConfig`. Lua has its own setting.
        GATE_FILTER => any(&FilterConfig { disabled: true, ..FilterConfig::default() }),
        _ => any(&LuaPerRoute { r#override: Some(Override::Disabled(true)), ..Default::default() }),
    };
    (filter_name(listener).to_owned(), config)
}

/// Which listeners of a route table have their paths checked.
pub(crate) struct CheckedListeners {
    /// For each listener, in order: the name of the filters that check its paths, or `None` if it needs no check.
    filters: Vec<Option<&'static str>>,
    /// Whether the gate is enabled for the table.
    is_gate_enabled: bool,
    /// Whether any listener has a protected rule. If none has, the script only redirects Ingresses' paths, and rejects none.
    has_protected_rules: bool,
}

impl CheckedListeners {
    pub(crate) fn new(listeners: &[&Arc<Listener>]) -> CheckedListeners {
        let mut filters = Vec::new();
        let mut has_protected_rules = false;
        for listener in listeners {
            let is_protected = listener.has_protected_rules();
            has_protected_rules |= is_protected;
            let needs_check =
                is_protected || listener.routes.iter().any(|route| route.handling().merges_slashes);
            filters.push(needs_check.then(|| filter_name(listener)));
        }
        CheckedListeners {
            is_gate_enabled: filters.contains(&Some(GATE_FILTER)),
            filters,
            has_protected_rules,
        }
    }

    /// The route table's per-filter configuration: the script, under each filter name that is in use. Configuring the
    /// gate's name also enables the gate.
    pub(crate) fn scripts(&self) -> BTreeMap<String, Any> {
        let mut configs = BTreeMap::new();
        for name in [GATE_FILTER, IN_CHAIN_FILTER] {
            if self.filters.contains(&Some(name)) {
                configs.insert(name.to_owned(), any(&self.script()));
            }
        }
        configs
    }

    /// `check.lua`, preceded by the constants that it reads.
    fn script(&self) -> LuaPerRoute {
        let source = text(format!(
            "local MAX_VARIANTS, HAS_PROTECTED_RULES = {MAX_PATH_VARIANTS}, {}\n{SCRIPT}",
            self.has_protected_rules
        ));
        LuaPerRoute { r#override: Some(Override::SourceCode(source)), ..Default::default() }
    }

    /// Disables the gate in an `encoded` virtual host whose listener does not need it. The gate is enabled for a whole
    /// route table, which several listeners may share. If the table does not enable the gate, nothing needs disabling.
    pub(crate) fn disable_gate_if_unused(&self, listener_index: usize, encoded: Bytes) -> Bytes {
        if !self.is_gate_enabled || self.filters.get(listener_index) == Some(&Some(GATE_FILTER)) {
            return encoded;
        }

        let disabled = any(&FilterConfig { disabled: true, ..FilterConfig::default() });
        let addition = proto::HostFilters { configs: [(GATE_FILTER.to_owned(), disabled)].into() };
        // Protobuf merges concatenated messages, so the addition can be appended without decoding the host.
        [&*encoded, &addition.encode_to_vec()].concat().into()
    }
}
