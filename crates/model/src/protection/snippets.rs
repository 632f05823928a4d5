//! Whether a change to an Ingress's nginx snippets lets more requests through.
//!
//! Snippets often block requests, as in `if ($http_user_agent ~ bot) { return 403; }`. We call that a *denial*: a
//! `return` with an error status, together with the conditions of the `if` blocks around it.

use crate::{Directive, Directives, Filter, Template, TemplatePart, ValueTest};

/// The condition of one `if` block.
#[derive(Clone, Copy, PartialEq)]
struct Condition<'d> {
    value: &'d Template,
    test: &'d ValueTest,
    invert: bool,
}

/// The conditions that must all hold for a request to be denied. Without any, every request is denied.
struct Denial<'d>(Vec<Condition<'d>>);

impl Denial<'_> {
    /// Whether this denial covers every request that `other` denies. It does if `other` has all of this denial's
    /// conditions, because additional conditions can only narrow a denial.
    fn includes(&self, other: &Denial<'_>) -> bool {
        self.0.iter().all(|condition| other.0.contains(condition))
    }

    /// Whether the two denials have a tested value in common, such as the user agent. The tests themselves may differ.
    fn tests_a_value_of(&self, other: &Denial<'_>) -> bool {
        self.0.iter().any(|condition| other.tests_value(condition.value))
    }

    fn tests_value(&self, value: &Template) -> bool {
        self.0.iter().any(|condition| condition.value == value)
    }

    fn tests_client_address(&self) -> bool {
        self.0.iter().any(|condition| condition.value.0.contains(&TemplatePart::ClientIp))
    }
}

/// The denials among one filter's directives.
fn denials(directives: &Directives) -> Vec<Denial<'_>> {
    let mut denials = Vec::new();
    collect_denials(&directives.server, &[], &mut denials);
    collect_denials(&directives.location, &[], &mut denials);
    denials
}

/// Adds the denials in a block, which runs only under these `conditions`.
fn collect_denials<'d>(block: &'d [Directive], conditions: &[Condition<'d>], denials: &mut Vec<Denial<'d>>) {
    for directive in block {
        match directive {
            Directive::If { value, test, invert, block } => {
                let condition = Condition { value, test, invert: *invert };
                let inner_conditions = [conditions, &[condition]].concat();
                collect_denials(block, &inner_conditions, denials);
            }
            Directive::Return(status, _) => {
                if *status >= 400 {
                    denials.push(Denial(conditions.to_vec()));
                }
                // The rest of the block never runs.
                return;
            }
            Directive::Set(..)
            | Directive::RequestHeader(..)
            | Directive::Rewrite { .. }
            | Directive::Response(_)
            | Directive::GeoIp(_) => {}
        }
    }
}

/// The denials of all of a rule's filters.
fn all_denials(filters: &[Filter]) -> Vec<Denial<'_>> {
    let mut all = Vec::new();
    for filter in filters {
        if let Filter::Directives(directives) = filter {
            all.extend(denials(directives));
        }
    }
    all
}

impl Directives {
    /// Whether the directives respond to some requests with an error. That is narrower than
    /// [`may_protect`](Self::may_protect).
    #[must_use]
    pub fn has_denial(&self) -> bool {
        !denials(self).is_empty()
    }
}

/// Whether a denial depends on the client's address, or may depend on its location.
pub(super) fn denies_by_address(directives: &Directives) -> bool {
    // The location is looked up by address, and stored in a variable. We do not follow variables, so we assume that
    // every denial may depend on the location.
    let mut top_level = directives.server.iter().chain(&directives.location);
    let looks_up_location = top_level.any(|directive| matches!(directive, Directive::GeoIp(_)));
    denials(directives).iter().any(|denial| looks_up_location || denial.tests_client_address())
}

/// Whether the new filters deny less: a denial was removed, or was narrowed by an added condition. Editing the test of
/// a denial does not count, because we cannot tell whether the new test matches fewer requests.
pub(super) fn deny_less(old: &[Filter], new: &[Filter]) -> bool {
    let old_denials = all_denials(old);
    let new_denials = all_denials(new);
    old_denials
        .iter()
        .any(|earlier| !new_denials.iter().any(|denial| stands_in_for(denial, earlier, &old_denials)))
}

/// Whether a new `denial` stands in for an `earlier` one: it denies at least as much, or is an edit of its test.
fn stands_in_for(denial: &Denial<'_>, earlier: &Denial<'_>, old_denials: &[Denial<'_>]) -> bool {
    if denial.includes(earlier) {
        return true;
    }
    // Otherwise `denial` may be `earlier` with an edited test. It must then test the same value. It must also deny
    // something that no old denial did, or else it is just an old denial, unchanged or narrowed.
    let denies_something_new = !old_denials.iter().any(|old| old.includes(denial));
    denies_something_new && denial.tests_a_value_of(earlier)
}
