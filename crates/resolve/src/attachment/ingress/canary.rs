//! Canaries: Ingresses that have no rules of their own, and take some requests from the *main* Ingress, which has the
//! same host and path.

use std::sync::Arc;

use portcullis_api::ingress::{Annotation, Ingress, IngressPath, PathType, path_field};
use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::{
    Action, CookieMatch, Filter, Forward, HeaderMatch, Pattern, SessionCarrier, SessionPersistence,
    ValueMatch, WeightedBackend,
};

use super::affinity::{add_cookie_attributes, cookie_attributes, cookie_name};
use super::backends::report_unresolved;
use super::host_claims::claim_of;
use super::hosts::Host;
use super::paths::search;
use super::reader::{AnnotationReader, nginx_field};
use super::schemes::HostRule;
use crate::attachment::restrictions::check_canary;
use crate::base::causes::INGRESS_HOST_NOT_OWNED;

/// The lowest `canary-weight-total`. As in ingress-nginx, a lower one counts as this.
const MIN_TOTAL_WEIGHT: u32 = 100;
/// Appended to the name of the main Ingress's session cookie, to name the cookie of the canary's sessions.
const SESSION_COOKIE_SUFFIX: &str = "-canary";

/// Which requests a canary gets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Canary {
    /// The conditions in order, each with the side that its requests go to. They take precedence over the weight.
    conditions: Vec<(Condition, Side)>,
    /// At most `total_weight`.
    weight: u32,
    total_weight: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    Header(HeaderMatch),
    Cookie(CookieMatch),
}

/// Which of the two Ingresses a request goes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Side {
    Main,
    Canary,
}

/// The backends that share the requests of a path.
pub(super) struct CanaryBackends {
    pub(super) main: WeightedBackend,
    pub(super) canary: WeightedBackend,
}

impl Canary {
    pub(super) fn read(reader: &mut AnnotationReader<'_>) -> Canary {
        let mut conditions = header_conditions(reader).unwrap_or_default();
        if let Some(value) = reader.get(Annotation::CanaryByCookie)
            && let Some(name) = cookie_name(reader, &value)
        {
            let cookie_condition = |value| Condition::Cookie(CookieMatch { name: Arc::clone(&name), value });
            conditions.extend(always_and_never(cookie_condition));
        }

        let total = reader.number(Annotation::CanaryWeightTotal, 1..=1_000_000);
        let total_weight = total.unwrap_or_default().max(MIN_TOTAL_WEIGHT);
        let weight = reader.number(Annotation::CanaryWeight, 0..=u32::MAX).unwrap_or(0);
        Canary { conditions, weight: weight.min(total_weight), total_weight }
    }

    /// Splits a rule of the main Ingress into rules that divide its requests between the two sides. In order of precedence:
    ///
    /// 1. If the rule has sticky sessions, a rule for each side, which keeps existing sessions on that side.
    /// 2. A rule for each header or cookie condition.
    /// 3. A rule that divides the remaining requests by weight.
    pub(super) fn split(&self, mut rule: HostRule, backends: &CanaryBackends) -> Vec<HostRule> {
        let sessions = Sessions::take(&mut rule.filters);
        let backend_for = |side, weight| {
            let backend = if side == Side::Main { &backends.main } else { &backends.canary };
            let filters = match &sessions {
                Some(sessions) => vec![sessions.filter(side)],
                None => Vec::new(),
            };
            WeightedBackend { weight, filters, ..backend.clone() }
        };

        let session_conditions = sessions.as_ref().map_or_default(Sessions::conditions);
        let mut rules = Vec::new();
        for (condition, side) in session_conditions.into_iter().chain(self.conditions.iter().cloned()) {
            let conditional_rule = HostRule { condition: Some(condition), ..rule.clone() };
            rules.push(forwarding_to(conditional_rule, vec![backend_for(side, 1)]));
        }

        let mut shares = vec![
            backend_for(Side::Main, self.total_weight - self.weight),
            backend_for(Side::Canary, self.weight),
        ];
        shares.retain(|backend| backend.weight > 0);
        rules.push(forwarding_to(rule, shares));
        rules
    }
}

/// The rule, changed to forward to `backends`. If there is only one, its session filter moves to the rule.
fn forwarding_to(mut rule: HostRule, mut backends: Vec<WeightedBackend>) -> HostRule {
    if let [only] = &mut *backends {
        rule.filters.append(&mut only.filters);
    }
    HostRule { action: Action::Forward(Forward { backends }), ..rule }
}

/// The sticky sessions of a path with a canary. A client must stay on the side where its session began. A rule's match
/// cannot decode a session cookie to learn the side, but it can test whether a cookie is present. So each side has a
/// cookie with a different name.
struct Sessions {
    main: SessionPersistence,
    main_cookie: Arc<str>,
    canary_cookie: Arc<str>,
}

impl Sessions {
    /// Takes the session out of a rule's filters, and makes the filters give the canary's cookie the same attributes as
    /// the main one. `None` if the rule has no session cookie.
    fn take(filters: &mut Vec<Filter>) -> Option<Sessions> {
        let index = filters.iter().position(|filter| matches!(filter, Filter::Session(_)))?;
        let Filter::Session(main) = filters.remove(index) else { return None };
        let SessionCarrier::Cookie { name, .. } = &main.carrier else { return None };

        let main_cookie = Arc::clone(name);
        let canary_cookie: Arc<str> = format!("{name}{SESSION_COOKIE_SUFFIX}").into();
        if let Some(attributes) = cookie_attributes(filters, &main_cookie) {
            add_cookie_attributes(filters, &canary_cookie, &attributes);
        }
        Some(Sessions { main, main_cookie, canary_cookie })
    }

    fn cookie(&self, side: Side) -> Arc<str> {
        Arc::clone(if side == Side::Main { &self.main_cookie } else { &self.canary_cookie })
    }

    /// The session filter with the cookie of one side.
    fn filter(&self, side: Side) -> Filter {
        let mut session = self.main.clone();
        if let SessionCarrier::Cookie { name, .. } = &mut session.carrier {
            *name = self.cookie(side);
        }
        Filter::Session(session)
    }

    /// The conditions that keep a client with a session cookie on that cookie's side.
    ///
    /// The main side comes first. A client has both cookies only if it began on the canary, and moved to the main side
    /// while the canary was unavailable. Its main session is then the newer one.
    fn conditions(&self) -> Vec<(Condition, Side)> {
        let cookie_condition = |side| {
            let value = ValueMatch::Regex(Pattern::new(".+").ok()?);
            Some((Condition::Cookie(CookieMatch { name: self.cookie(side), value }), side))
        };
        [Side::Main, Side::Canary].into_iter().filter_map(cookie_condition).collect()
    }
}

/// The conditions of `canary-by-header`. The header must equal `canary-by-header-value`, or, if that is not set, match
/// `canary-by-header-pattern`. If neither is set, the value `always` selects the canary, and `never` the main Ingress.
fn header_conditions(reader: &mut AnnotationReader<'_>) -> Option<Vec<(Condition, Side)>> {
    let name = reader.get(Annotation::CanaryByHeader)?;
    let name = reader.validator.header_name(&name.path, name.text)?;
    let condition = |value| Condition::Header(HeaderMatch { name: name.clone(), value });

    if let Some(value) = reader.get(Annotation::CanaryByHeaderValue) {
        return Some(vec![(condition(ValueMatch::Exact(value.text.into())), Side::Canary)]);
    }
    let Some(value) = reader.get(Annotation::CanaryByHeaderPattern) else {
        return Some(always_and_never(condition).into());
    };
    let ignores_case = false;
    match search(value.text, ignores_case) {
        Ok(pattern) => Some(vec![(condition(ValueMatch::Regex(pattern)), Side::Canary)]),
        Err(error) => reader.ignored(&value, error),
    }
}

/// The conditions on a header or cookie that send `always` to the canary, and `never` to the main Ingress.
fn always_and_never(condition: impl Fn(ValueMatch) -> Condition) -> [(Condition, Side); 2] {
    [("always", Side::Canary), ("never", Side::Main)]
        .map(|(text, side)| (condition(ValueMatch::Exact(text.into())), side))
}

/// Whether two paths have the same text and type. `ImplementationSpecific` is the same type as `Prefix`.
pub(super) fn is_same_path(one: &IngressPath, other: &IngressPath) -> bool {
    let is_exact = one.path_type == PathType::Exact;
    let is_other_exact = other.path_type == PathType::Exact;
    one.path == other.path && is_exact == is_other_exact
}

/// Reports what is wrong with a canary.
pub(super) fn check(reader: &mut AnnotationReader<'_>, hosts: &[Host]) {
    // Read the canary's settings only to report their problems, and so that `report_unread` skips their annotations.
    Canary::read(reader);
    reader.report_unread("a canary has the settings of the main Ingress");
    report_unresolved(reader);
    if reader.ingress.default_backend.is_some() {
        let field = FieldPath::of("spec").field("defaultBackend");
        reader.validator.ignored(&field, "a canary takes only the requests of the paths that it lists");
    }

    let view = reader.validator.view;
    let mut unmet_requirement = None;
    for host in hosts {
        let mains = main_ingresses(reader, &host.name);
        for (indexes, path) in reader.ingress.paths_of(&host.name) {
            let mains_with_path = mains.iter().filter(|(_, main)| has_path(main, &host.name, path));
            let mut main_keys = mains_with_path.map(|(key, _)| key);
            let Some(first_main) = main_keys.clone().next() else {
                reader
                    .validator
                    .ignored(&path_field(indexes), "no main Ingress has this host, path and pathType");
                continue;
            };

            // A canary's requests go through the protections (such as authentication) of the main Ingress, not its own. So every
            // protection that is required of the canary must also be required of the main Ingress. Only the first violation is
            // reported.
            if unmet_requirement.is_none() {
                unmet_requirement = main_keys.clone().find_map(|main| check_canary(view, reader.key, main));
            }
            let may_take_requests =
                reader.class.shares_hosts || main_keys.any(|main| main.namespace == reader.key.namespace);
            if !may_take_requests {
                let namespace = &first_main.namespace;
                let problem =
                    format_args!("it has no effect, because the main Ingress is in namespace {namespace}");
                reader.validator.report(&INGRESS_HOST_NOT_OWNED, &nginx_field(Annotation::Canary), problem);
            }
        }
    }
    reader.validator.add(unmet_requirement);
}

/// The Ingresses of a host that are not canaries, and that are served by the same Gateway as the reader's Ingress.
fn main_ingresses(reader: &AnnotationReader<'_>, host: &Arc<str>) -> Vec<(ObjectKey, Arc<Ingress>)> {
    let view = reader.validator.view;
    let mut mains = Vec::new();
    for key in view.ingresses_of(host) {
        let is_main = claim_of(view, &key)
            .is_some_and(|claim| claim.canary.is_none() && claim.gateway == reader.class.gateway);
        if is_main && let Some(ingress) = view.ingress(&key) {
            mains.push((key, ingress));
        }
    }
    mains
}

fn has_path(ingress: &Ingress, host: &str, path: &IngressPath) -> bool {
    ingress.paths_of(host).any(|(_, other)| is_same_path(path, other))
}
