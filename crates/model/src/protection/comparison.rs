//! What one set of protections lacks of another.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::set::{access_control_kinds, access_through, limits_body};
use super::{
    Access, ProtectionCategory, Protections, Reach, authorization, client_address, client_certificates,
    identity_headers, rate_limits, settings, snippets,
};
use crate::{AuthorizationRules, Filter, FilterKind};

/// What a request no longer has to pass. Both lists are sorted, and no category is in both.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProtectionLoss {
    /// The categories of which it meets no protection any more.
    pub lost: Vec<ProtectionCategory>,
    /// Those that stay, but clearly let more pass.
    pub weakened: Vec<ProtectionCategory>,
}

impl ProtectionLoss {
    /// Whether nothing is lost or weakened.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.lost.is_empty() && self.weakened.is_empty()
    }
}

/// Compares sets of protections. Use one for many comparisons: a policy may cover thousands of routes, and its rules are
/// then compared once.
#[derive(Debug, Default)]
pub struct ProtectionComparer {
    last: Option<ComparedRules>,
}

#[derive(Debug)]
struct ComparedRules {
    old: Vec<Arc<AuthorizationRules>>,
    new: Vec<Arc<AuthorizationRules>>,
    allows_more: bool,
}

impl ProtectionComparer {
    /// What a request loses that had to pass `old`, and now has to pass `new`. Nothing, if it now reaches nothing.
    pub fn compare(&mut self, old: &Protections, new: &Protections) -> ProtectionLoss {
        if new.reach == Reach::Nothing {
            return ProtectionLoss::default();
        }
        let lost = lost_categories(old, new);
        let mut weakened = weakened_categories(old, new);
        if self.allows_more(old, new) {
            weakened.insert(ProtectionCategory::Authorization);
        }
        // That says it already.
        if lost.contains(&ProtectionCategory::DenialByDefault) {
            weakened.remove(&ProtectionCategory::Authorization);
        }
        let weakened = weakened.difference(&lost).copied().collect();
        ProtectionLoss { lost: lost.into_iter().collect(), weakened }
    }

    fn allows_more(&mut self, old: &Protections, new: &Protections) -> bool {
        if !old.authorization().any(|rules| rules.restricts_access()) {
            return false;
        }
        let old: Vec<_> = old.authorization().cloned().collect();
        let new: Vec<_> = new.authorization().cloned().collect();
        if old == new {
            return false;
        }
        if let Some(last) = self.last.as_ref().filter(|last| last.old == old && last.new == new) {
            return last.allows_more;
        }
        let allows_more = authorization::allows_more(&old, &new);
        self.last = Some(ComparedRules { old, new, allows_more });
        allows_more
    }
}

fn lost_categories(old: &Protections, new: &Protections) -> BTreeSet<ProtectionCategory> {
    let mut lost = &old.categories() - &new.categories();
    if new.reach != Reach::Content || replaces_denial(old, new) {
        lost.remove(&ProtectionCategory::Denial);
    }
    if new.reach == Reach::Content && new.backends.lose_tls_of(&old.backends) {
        lost.insert(ProtectionCategory::BackendTls);
    } else {
        lost.remove(&ProtectionCategory::BackendTls);
    }
    if old.has_route_body_limit && new.forwards && !new.filters.iter().any(limits_body) {
        lost.insert(ProtectionCategory::BodyLimit);
    }
    if old.reach != Reach::Nothing && is_open_to_any_site(new) && !is_open_to_any_site(old) {
        lost.insert(ProtectionCategory::SameOriginPolicy);
    }
    lost
}

/// Whether any site's scripts may send requests with a user's cookies, and read the responses.
fn is_open_to_any_site(protections: &Protections) -> bool {
    // Every site can have the last, in a sandboxed frame.
    const FOREIGN_ORIGINS: [&[u8]; 3] = [b"https://foreign.invalid", b"http://foreign.invalid", b"null"];

    protections.filters.iter().any(|filter| match filter {
        Filter::Cors(cors) => cors.credentials && FOREIGN_ORIGINS.iter().any(|origin| cors.allows(origin)),
        _ => false,
    })
}

/// Whether access control that admits only known clients has come in place of a denial. What was there anyway has not.
fn replaces_denial(old: &Protections, new: &Protections) -> bool {
    let old_controls = access_control_kinds(&old.filters);
    let is_new = |kind: FilterKind| !old_controls.contains(kind) && !old.usual_controls.contains(kind);
    let has_new_validation = new.listener_requires_certificate() && !old.listener_requires_certificate();
    let mut strict_controls =
        new.filters.iter().filter(|filter| access_through(filter) == Access::KnownClients);
    has_new_validation || strict_controls.any(|filter| is_new(filter.kind()))
}

/// All but the rules of authorization.
fn weakened_categories(old: &Protections, new: &Protections) -> BTreeSet<ProtectionCategory> {
    use ProtectionCategory::{Authentication, BackendTls, ClientCertificate, Extension, RateLimit, Snippet};
    let checks = [
        (Authentication, has_fewer(Authentication, &old.filters, &new.filters)),
        (Authentication, skips_more_authentication(old, new)),
        (Extension, has_fewer(Extension, &old.filters, &new.filters)),
        (RateLimit, rate_limits::limit_less(&old.filters, &new.filters)),
        (RateLimit, rate_limits::has_new_exemption(old, new)),
        (Snippet, snippets::deny_less(&old.filters, &new.filters)),
        (ClientCertificate, client_certificates::checks_less(old, new)),
        (BackendTls, new.backends.verify_less_than(&old.backends)),
    ];
    let mut weakened: BTreeSet<_> =
        checks.into_iter().filter(|(_, is_weaker)| *is_weaker).map(|(category, _)| category).collect();
    weakened.extend(with_weaker_settings(&old.filters, &new.filters));
    weakened.extend(identity_headers::left_to_clients(old, new));
    weakened.extend(client_address::easier_to_forge(old, new));
    weakened
}

/// Whether one of several filters that a request must all pass is gone. One that takes the place of another is not
/// clearly weaker.
fn has_fewer(category: ProtectionCategory, old: &[Filter], new: &[Filter]) -> bool {
    let kinds = |filters: &[Filter]| -> Vec<FilterKind> {
        let enforced = filters.iter().filter(|filter| filter.enforced_category() == Some(category));
        enforced.map(Filter::kind).collect()
    };
    let old = kinds(old);
    let new = kinds(new);
    new.len() < old.len() && new.iter().all(|kind| old.contains(kind))
}

/// Whether a client in the networks that skip authentication passes fewer checks than it used to.
fn skips_more_authentication(old: &Protections, new: &Protections) -> bool {
    let Some(now) = &new.skipping else { return false };
    let required_before = match &old.skipping {
        Some(before) if client_address::covers(before.networks.as_slice(), now.networks.as_slice()) => {
            &before.remaining
        }
        Some(_) | None => &old.filters,
    };
    has_fewer(ProtectionCategory::Authentication, required_before, &now.remaining)
}

/// The categories of the edited filters whose successors are all weaker.
fn with_weaker_settings(old: &[Filter], new: &[Filter]) -> Vec<ProtectionCategory> {
    let is_weakened = |filter: &&Filter| {
        let mut successors =
            new.iter().filter(|it| it.kind() == filter.kind() && !old.contains(it)).peekable();
        successors.peek().is_some() && successors.all(|successor| settings::is_weaker(filter, successor))
    };
    let edited = old.iter().filter(|filter| filter.protection_category().is_some() && !new.contains(filter));
    edited.filter(is_weakened).filter_map(Filter::protection_category).collect()
}
