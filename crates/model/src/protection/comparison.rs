//! Compares the protections that a request had to pass before a change with those that it has to pass afterwards. This
//! is how we warn that an edit exposes a backend. A *protection* is anything that keeps some requests from a backend,
//! such as authentication or a rate limit.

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
/// Use one comparer for many comparisons. Comparing authorization rules is expensive, and one policy may give thousands
/// of routes the same rules. So the comparer remembers its result for the last pair of rules.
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
    /// The protections that a request loses when it has to pass `new` instead of `old`. If the request no longer reaches
    /// anything, it needs no protection, so nothing is lost.
    pub fn compare(&mut self, old: &Protections, new: &Protections) -> ProtectionLoss {
        if new.reach == Reach::Nothing {
            return ProtectionLoss::default();
        }

        let lost = lost_categories(old, new);
        let mut weakened = weakened_categories(old, new);
        if self.allows_more(old, new) {
            weakened.insert(ProtectionCategory::Authorization);
        }

        // Report each problem once. A lost category is not also reported as weakened. And losing denial by default
        // already says that authorization allows more.
        if lost.contains(&ProtectionCategory::DenialByDefault) {
            weakened.remove(&ProtectionCategory::Authorization);
        }
        let only_weakened = weakened.difference(&lost).copied().collect();
        ProtectionLoss { lost: lost.into_iter().collect(), weakened: only_weakened }
    }

    /// Whether the new authorization rules allow a request that the old ones deny.
    fn allows_more(&mut self, old: &Protections, new: &Protections) -> bool {
        // Rules that kept nobody out cannot have become weaker.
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

    // `Denial` means that the request used to be refused outright. Lifting the denial is not a loss if the request
    // still gets no content, or if new access control has taken its place.
    if new.reach != Reach::Content || replaces_denial(old, new) {
        lost.remove(&ProtectionCategory::Denial);
    }

    // The set difference above is too coarse for backend TLS: it misses one backend of several that loses TLS. So this
    // category is decided anew, backend by backend.
    if new.reach == Reach::Content && new.backends.have_lost_tls_since(&old.backends) {
        lost.insert(ProtectionCategory::BackendTls);
    } else {
        lost.remove(&ProtectionCategory::BackendTls);
    }

    // `categories()` never includes `BodyLimit` or `SameOriginPolicy`, so they need checks of their own.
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
    // Nobody lists an `.invalid` origin on purpose, so allowing one means allowing all. The origin `null` is just as
    // open, because any site can send it from a sandboxed frame.
    const FOREIGN_ORIGINS: [&[u8]; 3] = [b"https://foreign.invalid", b"http://foreign.invalid", b"null"];

    protections.filters.iter().any(|filter| match filter {
        Filter::Cors(cors) => cors.credentials && FOREIGN_ORIGINS.iter().any(|origin| cors.allows(origin)),
        _ => false,
    })
}

/// Whether an outright denial was replaced by access control that admits only known clients. The access control must be
/// new. If it was there before, the denial was meant to keep out even the clients that it admits.
fn replaces_denial(old: &Protections, new: &Protections) -> bool {
    if new.listener_requires_certificate() && !old.listener_requires_certificate() {
        return true;
    }

    let old_controls = access_control_kinds(&old.filters);
    new.filters.iter().any(|filter| {
        // If the denial was carved out of a wider rule, `wider_rule_controls` has the access control of that rule.
        let was_there =
            old_controls.contains(filter.kind()) || old.wider_rule_controls.contains(filter.kind());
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
    if rate_limits::count_fewer_requests(&old.filters, &new.filters)
        || rate_limits::has_new_exemption(old, new)
    {
        weakened.insert(RateLimit);
    }
    if snippets::deny_less(&old.filters, &new.filters) {
        weakened.insert(Snippet);
    }
    if client_certificates::checks_less(old, new) {
        weakened.insert(ClientCertificate);
    }
    if new.backends.have_lost_verification_since(&old.backends) {
        weakened.insert(BackendTls);
    }

    weakened.extend(with_weaker_settings(&old.filters, &new.filters));
    weakened.extend(identity_headers::weakened_by_forgeable_headers(old, new));
    weakened.extend(client_address::easier_to_forge(old, new));
    weakened
}

/// Whether a request has fewer filters of this category to pass. The result is false if a new kind of filter has
/// appeared in the category, because that may be a replacement for the removed filters, and so is not clearly weaker.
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
    let Some(new_skip) = &new.skipping else { return false };
    // If all these clients could already skip authentication, they had to pass only the filters that remained after
    // the skip. Otherwise at least one of them had to pass all filters.
    let required_before = match &old.skipping {
        Some(old_skip)
            if client_address::covers(old_skip.networks.as_slice(), new_skip.networks.as_slice()) =>
        {
            &old_skip.remaining
        }
        Some(_) | None => &old.filters,
    };
    has_fewer(ProtectionCategory::Authentication, required_before, &new_skip.remaining)
}

/// The categories of the filters that were edited to have weaker settings.
fn with_weaker_settings(old: &[Filter], new: &[Filter]) -> Vec<ProtectionCategory> {
    let mut categories = Vec::new();
    for filter in old {
        let Some(category) = filter.protection_category() else { continue };
        if new.contains(filter) {
            continue;
        }

        // Filters have no identity, so we cannot tell which new filter is the edited version of this one. Any added
        // filter of the same kind may be. The edit is clearly weaker only if all of these candidates are weaker.
        let mut successors =
            new.iter().filter(|added| added.kind() == filter.kind() && !old.contains(added)).peekable();
        let has_successor = successors.peek().is_some();
        if has_successor && successors.all(|successor| settings::is_weaker(filter, successor)) {
            categories.push(category);
        }
    }
    categories
}
