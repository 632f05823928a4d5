//! Summarizes the protections of a host, such as authentication and rate limits, and which of its paths each one
//! covers.
//!
//! A host's rules can differ. The summary says, for example, "the whole host", "only `/admin`" or "all except
//! `/healthz`".

use std::collections::{BTreeMap, BTreeSet};

use portcullis_model::{
    L4Route, Listener, ListenerGuards, Match, PathMatch, Protection, ProtectionCategory, Protections, Rule,
};

use super::rules::has_further_conditions;

/// The most paths that an extent names.
const MAX_NAMED_PATHS: usize = 2;

/// A category of protection that some or all of a host's traffic must pass.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct HostProtection {
    /// The category.
    pub category: ProtectionCategory,
    /// Which traffic must pass the protection.
    pub extent: ProtectionExtent,
}

/// The traffic that a protection covers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProtectionExtent {
    /// All traffic that leads to content.
    Whole,
    /// All traffic except that for these paths.
    Except(Vec<String>),
    /// Only the traffic for these paths.
    Only(Vec<String>),
    /// A part that no short list of paths describes.
    Part,
}

/// The protections of one rule on one listener.
#[derive(Debug)]
pub(super) struct RuleProtections {
    categories: BTreeMap<ProtectionCategory, Strength>,
    /// The path of each match. `None` for a match that a path alone does not describe, and for the root path.
    paths: Vec<Option<String>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Strength {
    Unconditional,
    /// Some of the rule's requests pass without the check.
    Conditional,
}

impl RuleProtections {
    /// `matches` are the rule's matches that some request reaches.
    pub(super) fn for_requests(listener: &Listener, rule: &Rule, matches: &[&Match]) -> RuleProtections {
        let clients = listener.protocol.tls().and_then(|tls| tls.clients.as_deref());
        let guaranteed = rule.guaranteed_categories(&ListenerGuards::new(&listener.filters, clients));
        let categories = Protections::of_request(listener, rule).categories().into_iter();
        RuleProtections {
            categories: categories
                .map(|category| (category, strength(category, &guaranteed, rule)))
                .collect(),
            paths: matches.iter().map(|matcher| plain_path(matcher)).collect(),
        }
    }

    pub(super) fn for_connections(listener: &Listener, route: &L4Route) -> RuleProtections {
        let categories = Protections::of_connection(listener, route).categories().into_iter();
        RuleProtections {
            categories: categories.map(|category| (category, Strength::Unconditional)).collect(),
            paths: vec![None],
        }
    }
}

/// Whether a category of protection applies to every request of a rule, or only to some. `guaranteed` has the
/// categories that the rule's filters always enforce. Even such a category can have exceptions that `guaranteed` does
/// not reflect, which are checked here: skipped authentication, and conditions on the path or method.
fn strength(
    category: ProtectionCategory,
    guaranteed: &BTreeSet<ProtectionCategory>,
    rule: &Rule,
) -> Strength {
    let is_guaranteed = guaranteed.contains(&category);
    let is_conditional = match category {
        ProtectionCategory::Authentication => {
            !is_guaranteed || rule.parse_extras().is_ok_and(|extras| extras.authentication_skip.is_some())
        }
        ProtectionCategory::ClientCertificate => !is_guaranteed,
        ProtectionCategory::Authorization => {
            let denies_by_default = guaranteed.contains(&ProtectionCategory::DenialByDefault);
            !denies_by_default && (!is_guaranteed || authorizes_by_path_or_method(rule))
        }
        ProtectionCategory::RateLimit => limits_some_paths(rule),
        _ => false,
    };
    if is_conditional { Strength::Conditional } else { Strength::Unconditional }
}

fn authorizes_by_path_or_method(rule: &Rule) -> bool {
    let mut rules = rule.authorization().into_iter().flat_map(|authorization| &authorization.rules);
    rules.any(|access_rule| access_rule.path.is_some() || !access_rule.methods.is_empty())
}

/// Whether a rule has rate limits, and each of them applies only to some paths.
fn limits_some_paths(rule: &Rule) -> bool {
    let mut has_limit_for_paths = false;
    for protection in rule.protections() {
        match protection {
            Protection::RateLimit { paths: None, .. } => return false,
            Protection::RateLimit { paths: Some(_), .. } => has_limit_for_paths = true,
            _ => {}
        }
    }
    has_limit_for_paths
}

/// The path that describes a match. `None` if the match has further conditions, is for the root, or has no simple path.
fn plain_path(matcher: &Match) -> Option<String> {
    if has_further_conditions(matcher) {
        return None;
    }
    let path = match &matcher.path {
        PathMatch::Exact(path) | PathMatch::Prefix(path) => path,
        PathMatch::Regex(pattern) => literal_prefix(pattern.as_str())?,
        PathMatch::Call(_) => return None,
    };
    if path.is_empty() || path == "/" { None } else { Some(path.to_owned()) }
}

/// The path of a regular expression that only matches a literal prefix, such as `/admin(/.*)?`. Such expressions are
/// generated by `portcullis site` and for Ingresses.
fn literal_prefix(pattern: &str) -> Option<&str> {
    let pattern = pattern.trim_start_matches("(?i)").trim_start_matches("(?-i)");
    let path = pattern.strip_suffix("(/.*)?").or_else(|| pattern.strip_suffix(".*"))?;
    let is_literal = path.chars().all(|letter| letter.is_ascii_alphanumeric() || "/-_".contains(letter));
    if is_literal { Some(path) } else { None }
}

/// The protections of a host with these rules. `None` without any rule.
pub(super) fn combined(rules: &[&RuleProtections]) -> Option<Vec<HostProtection>> {
    if rules.is_empty() {
        return None;
    }
    let mut categories: BTreeSet<_> = rules.iter().flat_map(|rule| rule.categories.keys().copied()).collect();
    // Denial by default only says what kind of authorization there is, so it is not listed.
    categories.remove(&ProtectionCategory::DenialByDefault);
    let protection = |category| HostProtection { category, extent: extent(category, rules) };
    Some(categories.into_iter().map(protection).collect())
}

/// Which of a host's traffic must pass a category of protection.
fn extent(category: ProtectionCategory, rules: &[&RuleProtections]) -> ProtectionExtent {
    let mut covered = BTreeSet::new();
    let mut open = BTreeSet::new();
    for rule in rules {
        let paths = rule.paths.iter().map(Option::as_deref);
        match rule.categories.get(&category) {
            Some(Strength::Unconditional) => covered.extend(paths),
            Some(Strength::Conditional) => return ProtectionExtent::Part,
            None => open.extend(paths),
        }
    }

    if open.is_empty() {
        return ProtectionExtent::Whole;
    }
    // A path that is protected on one listener and open on another fits neither `Only` nor `Except`.
    if covered.intersection(&open).any(Option::is_some) {
        return ProtectionExtent::Part;
    }
    match (named_paths(&covered), named_paths(&open)) {
        (Some(paths), _) => ProtectionExtent::Only(paths),
        (None, Some(paths)) => ProtectionExtent::Except(paths),
        (None, None) => ProtectionExtent::Part,
    }
}

/// The paths, if there are at most `MAX_NAMED_PATHS` and each has a name (is not `None`).
fn named_paths(paths: &BTreeSet<Option<&str>>) -> Option<Vec<String>> {
    if paths.len() > MAX_NAMED_PATHS {
        return None;
    }
    paths.iter().map(|path| path.map(str::to_owned)).collect()
}
