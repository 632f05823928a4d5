//! The denials in snippets: each `return` with an error, and the conditions around it.

use crate::{Directive, Directives, Filter, Template, TemplatePart, ValueTest};

#[derive(Clone, Copy, PartialEq)]
struct Condition<'d> {
    value: &'d Template,
    test: &'d ValueTest,
    invert: bool,
}

/// The conditions under which a request is denied.
struct Denial<'d>(Vec<Condition<'d>>);

impl Denial<'_> {
    /// Whether it denies every request that the other does.
    fn includes(&self, other: &Denial<'_>) -> bool {
        self.0.iter().all(|condition| other.0.contains(condition))
    }

    fn tests_a_value_of(&self, other: &Denial<'_>) -> bool {
        self.0.iter().any(|own| other.0.iter().any(|condition| condition.value == own.value))
    }
}

fn denials(directives: &Directives) -> Vec<Denial<'_>> {
    let mut found = Vec::new();
    collect(&directives.server, &[], &mut found);
    collect(&directives.location, &[], &mut found);
    found
}

fn collect<'d>(block: &'d [Directive], conditions: &[Condition<'d>], found: &mut Vec<Denial<'d>>) {
    for directive in block {
        match directive {
            Directive::If { value, test, invert, block } => {
                let condition = Condition { value, test, invert: *invert };
                collect(block, &[conditions, &[condition]].concat(), found);
            }
            Directive::Return(status, _) => {
                if *status >= 400 {
                    found.push(Denial(conditions.to_vec()));
                }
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

fn denials_of(filters: &[Filter]) -> Vec<Denial<'_>> {
    let mut found = Vec::new();
    for filter in filters {
        if let Filter::Directives(directives) = filter {
            found.extend(denials(directives));
        }
    }
    found
}

impl Directives {
    /// Whether they respond to some requests with an error. That is narrower than [`may_protect`](Self::may_protect).
    #[must_use]
    pub fn has_denial(&self) -> bool {
        !denials(self).is_empty()
    }
}

/// Whether a denial depends on the client's address, or may depend on its location.
pub(super) fn denies_by_address(directives: &Directives) -> bool {
    let mut all = directives.server.iter().chain(&directives.location);
    let has_location = all.any(|directive| matches!(directive, Directive::GeoIp(_)));
    let tests_address = |condition: &Condition<'_>| condition.value.0.contains(&TemplatePart::ClientIp);
    denials(directives).iter().any(|denial| has_location || denial.0.iter().any(tests_address))
}

/// Whether a denial is gone or has a further condition. One whose test is edited is not clearly weaker.
pub(super) fn deny_less(old: &[Filter], new: &[Filter]) -> bool {
    let old = denials_of(old);
    let new = denials_of(new);
    let is_edit = |denial: &Denial<'_>| !old.iter().any(|earlier| earlier.includes(denial));
    let has_successor = |earlier: &Denial<'_>| {
        new.iter()
            .any(|denial| denial.includes(earlier) || (is_edit(denial) && denial.tests_a_value_of(earlier)))
    };
    !old.iter().all(has_successor)
}
