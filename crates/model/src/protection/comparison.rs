//! Comparing the protections that a request had to pass before a change with those that it has to pass afterwards.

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
    /// The categories in which the request meets no protection any more.
    pub lost: Vec<ProtectionCategory>,
    /// The categories whose protections stay, but clearly let more requests pass.
    pub weakened: Vec<ProtectionCategory>,
}

impl ProtectionLoss {
    /// Whether nothing is lost or weakened.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.lost.is_empty() && self.weakened.is_empty()
    }
}

/// Compares sets of protections.
///
/// Use one comparer for many comparisons. It remembers the last authorization rules that it compared, because one
/// policy may cover thousands of routes.
#[derive(Debug, Default)]
pub struct ProtectionComparer {
    last: Option<ComparedRules>,
}

/// The cached result of comparing two versions of authorization rules.
#[derive(Debug)]
struct ComparedRules {
    old: Vec<Arc<AuthorizationRules>>,
    new: Vec<Arc<AuthorizationRules>>,
    allows_more: bool,
}

impl ProtectionComparer {
    /// What a request loses that had to pass `old`, and now has to pass `new`. A request that now reaches nothing needs
    /// no protection, and so loses none.
    pub fn compare(&mut self, old: &Protections, new: &Protections) -> ProtectionLoss {
        if new.reach == Reach::Nothing {
            return ProtectionLoss::default();
        }

        let lost = lost_categories(old, new);
        let mut weakened = weakened_categories(old, new);
        if self.allows_more(old, new) {
            weakened.insert(ProtectionCategory::Authorization);
        }

        // A loss is reported once: not also as a weakening of the same protection.
        if lost.contains(&ProtectionCategory::DenialByDefault) {
            weakened.remove(&ProtectionCategory::Authorization);
        }
        let only_weakened = weakened.difference(&lost).copied().collect();
        ProtectionLoss { lost: lost.into_iter().collect(), weakened: only_weakened }
    }

    /// Whether the new authorization rules allow a request that the old ones deny.
    fn allows_more(&mut self, old: &Protections, new: &Protections) -> bool {
        if !old.authorization().any(|rules| rules.restricts_access()) {
            return false;
        }
        let old_rules: Vec<_> = old.authorization().cloned().collect();
        let new_rules: Vec<_> = new.authorization().cloned().collect();
        if old_rules == new_rules {
            return false;
        }

        if let Some(last) = &self.last
            && last.old == old_rules
            && last.new == new_rules
        {
            return last.allows_more;
        }
        let allows_more = authorization::allows_more(&old_rules, &new_rules);
        self.last = Some(ComparedRules { old: old_rules, new: new_rules, allows_more });
        allows_more
    }
}

/// The categories in which `new` has no protection any more.
fn lost_categories(old: &Protections, new: &Protections) -> BTreeSet<ProtectionCategory> {
    let mut lost = &old.categories() - &new.categories();

    // A denial is lost only if the request now gets content, and nothing as strict has taken its place.
    if new.reach != Reach::Content || replaces_denial(old, new) {
        lost.remove(&ProtectionCategory::Denial);
    }

    // TLS is compared backend by backend, which the difference of the categories cannot do.
    if new.reach == Reach::Content && new.backends.lose_tls_of(&old.backends) {
        lost.insert(ProtectionCategory::BackendTls);
    } else {
        lost.remove(&ProtectionCategory::BackendTls);
    }

    // These two categories appear only in comparisons.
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
    // Sample origins that nobody lists on purpose. Every site can have the origin `null`, in a sandboxed frame.
    const FOREIGN_ORIGINS: [&[u8]; 3] = [b"https://foreign.invalid", b"http://foreign.invalid", b"null"];

    protections.filters.iter().any(|filter| match filter {
        Filter::Cors(cors) => cors.credentials && FOREIGN_ORIGINS.iter().any(|origin| cors.allows(origin)),
        _ => false,
    })
}

/// Whether a denial was replaced by access control that admits only known clients. Access control that was there
/// before does not count.
fn replaces_denial(old: &Protections, new: &Protections) -> bool {
    if new.listener_requires_certificate() && !old.listener_requires_certificate() {
        return true;
    }

    let old_controls = access_control_kinds(&old.filters);
    new.filters.iter().any(|filter| {
        let was_there = old_controls.contains(filter.kind()) || old.usual_controls.contains(filter.kind());
        access_through(filter) == Access::KnownClients && !was_there
    })
}

/// The categories whose protections clearly let more pass. This leaves out changes to authorization rules, which the
/// `ProtectionComparer` compares and caches.
fn weakened_categories(old: &Protections, new: &Protections) -> BTreeSet<ProtectionCategory> {
    use ProtectionCategory::{Authentication, BackendTls, ClientCertificate, Extension, RateLimit, Snippet};

    let mut weakened = BTreeSet::new();
    if has_fewer(Authentication, &old.filters, &new.filters) || skips_more_authentication(old, new) {
        weakened.insert(Authentication);
    }
    if has_fewer(Extension, &old.filters, &new.filters) {
        weakened.insert(Extension);
    }
    if rate_limits::limit_less(&old.filters, &new.filters) || rate_limits::has_new_exemption(old, new) {
        weakened.insert(RateLimit);
    }
    if snippets::deny_less(&old.filters, &new.filters) {
        weakened.insert(Snippet);
    }
    if client_certificates::checks_less(old, new) {
        weakened.insert(ClientCertificate);
    }
    if new.backends.verify_less_than(&old.backends) {
        weakened.insert(BackendTls);
    }

    weakened.extend(with_weaker_settings(&old.filters, &new.filters));
    weakened.extend(identity_headers::left_to_clients(old, new));
    weakened.extend(client_address::easier_to_forge(old, new));
    weakened
}

/// Whether one of a category's filters, which a request must all pass, is gone. If a new kind of filter has appeared,
/// it may have taken that filter's place, which is not clearly weaker.
fn has_fewer(category: ProtectionCategory, old: &[Filter], new: &[Filter]) -> bool {
    let old_kinds = enforced_kinds(category, old);
    let new_kinds = enforced_kinds(category, new);
    new_kinds.len() < old_kinds.len() && new_kinds.iter().all(|kind| old_kinds.contains(kind))
}

/// The kind of each filter that enforces a protection of this category.
fn enforced_kinds(category: ProtectionCategory, filters: &[Filter]) -> Vec<FilterKind> {
    filters.iter().filter(|filter| filter.enforced_category() == Some(category)).map(Filter::kind).collect()
}

/// Whether a client in the networks that skip authentication passes fewer checks than it used to.
fn skips_more_authentication(old: &Protections, new: &Protections) -> bool {
    let Some(now) = &new.skipping else { return false };
    // If any of these clients did not skip authentication before, it had to pass all filters.
    let required_before = match &old.skipping {
        Some(before) if client_address::covers(before.networks.as_slice(), now.networks.as_slice()) => {
            &before.remaining
        }
        Some(_) | None => &old.filters,
    };
    has_fewer(ProtectionCategory::Authentication, required_before, &now.remaining)
}

/// The categories of the filters that were edited to have weaker settings.
fn with_weaker_settings(old: &[Filter], new: &[Filter]) -> Vec<ProtectionCategory> {
    let mut categories = Vec::new();
    for filter in old {
        let Some(category) = filter.protection_category() else { continue };
        if new.contains(filter) {
            continue;
        }

        // Filters have no identity, so any added filter of the same kind may be the edited one. All must be weaker.
        let mut successors =
            new.iter().filter(|added| added.kind() == filter.kind() && !old.contains(added)).peekable();
        let has_successor = successors.peek().is_some();
        if has_successor && successors.all(|successor| settings::is_weaker(filter, successor)) {
            categories.push(category);
        }
    }
    categories
}
