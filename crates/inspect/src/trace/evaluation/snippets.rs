//! Prepares snippets for the proxy's interpreter, which knows no unknown values.
//!
//! An `if` whose condition is not known is left out. Wherever that or an unknown value could change the request's fate, a
//! `set` of a [`Marker`] is inserted. The markers that are set afterwards are those that the request has reached.

use std::sync::Arc;

use portcullis_filters::DynamicMetadata;
use portcullis_model::{
    Directive, Directives, ErrorPage, ErrorPages, RewriteFlag, Substitution, Template, TemplatePart,
    ValueTest,
};

use super::unknown_inputs::{Causes, UnknownInputs};
use crate::trace::preparation::Client;
use crate::trace::unjudged::{Cause, Scope, Unjudged};

/// A place in a snippet where an unknown value decides something.
pub(super) struct Marker {
    /// It has a space, so no snippet can name it.
    variable: Arc<str>,
    causes: Causes,
    scope: Scope,
}

impl Marker {
    pub(super) fn is_reached(&self, metadata: &DynamicMetadata) -> bool {
        metadata.read(|namespaces| namespaces.values().any(|entries| entries.get(&*self.variable).is_some()))
    }

    pub(super) fn unjudged(&self) -> impl Iterator<Item = Unjudged> {
        self.causes.iter().map(|cause| Unjudged::unknown_input("a snippet", *cause, self.scope))
    }
}

/// Reduces directives to those that can be evaluated.
pub(super) struct Reduction<'e> {
    /// It gains the variables and headers that get unknown values.
    pub(super) unknown: &'e mut UnknownInputs,
    pub(super) markers: &'e mut Vec<Marker>,
    pub(super) client: Client,
}

impl Reduction<'_> {
    pub(super) fn directives(&mut self, directives: &Directives) -> Directives {
        let server = self.block(&directives.server);
        // After a rewrite the location's directives run again, and may then read what a later one has set.
        let earlier_markers = self.markers.len();
        loop {
            let before = self.unknown.clone();
            let location = self.block(&directives.location);
            if *self.unknown == before {
                return Directives { server, location, body: None };
            }
            self.markers.truncate(earlier_markers);
        }
    }

    pub(super) fn error_pages(&mut self, config: &ErrorPages) -> ErrorPages {
        let mut reduced = config.clone();
        for (_, page) in &mut reduced.pages {
            if let ErrorPage::Directives(block) = page {
                *block = self.block(block);
            }
        }
        reduced
    }

    fn block(&mut self, block: &[Directive]) -> Vec<Directive> {
        block.iter().flat_map(|directive| self.directive(directive)).collect()
    }

    /// What takes the place of a directive.
    fn directive(&mut self, directive: &Directive) -> Vec<Directive> {
        let marker = match directive {
            Directive::If { value, test, invert, block } => {
                let causes = self.of_condition(value, test);
                if !causes.is_empty() {
                    let scope = self.note_effects(directive, &causes);
                    return scope.and_then(|scope| self.marker(causes, scope)).into_iter().collect();
                }
                let sets_groups = matches!(test, ValueTest::Matches(_)) && !invert;
                let block = if sets_groups {
                    self.with_known_groups(|own| own.block(block))
                } else {
                    self.block(block)
                };
                return vec![Directive::If {
                    value: value.clone(),
                    test: test.clone(),
                    invert: *invert,
                    block,
                }];
            }
            // For a client whose address cannot be read, the proxy decides without the database.
            Directive::GeoIp(_) if matches!(self.client, Client::Behind(_)) => None,
            Directive::GeoIp(variable) => {
                self.unknown.add_variable(&variable.name, [Cause::GeoIp]);
                return Vec::new();
            }
            Directive::Set(..) | Directive::RequestHeader(..) => {
                self.note_effects(directive, &Causes::new());
                None
            }
            Directive::Rewrite { pattern, target, flag } => self.rewrite_marker(pattern, target, *flag),
            Directive::Return(status, location) if Directive::REDIRECT_STATUSES.contains(status) => {
                self.marker(self.unknown.of_template(location), Scope::Location)
            }
            Directive::Return(..) | Directive::Response(_) => None,
        };
        marker.into_iter().chain([directive.clone()]).collect()
    }

    fn of_condition(&self, value: &Template, test: &ValueTest) -> Causes {
        let mut causes = self.unknown.of_template(value);
        if let ValueTest::Equals(other) = test {
            causes.extend(self.unknown.of_template(other));
        }
        causes
    }

    /// For what runs only after a regular expression has matched a known value.
    fn with_known_groups<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> T {
        let outer = std::mem::take(&mut self.unknown.groups);
        let result = work(self);
        self.unknown.groups.extend(outer);
        result
    }

    /// A marker that is reached if the path matches, and the new one is not known.
    fn rewrite_marker(
        &mut self,
        pattern: &Substitution,
        target: &Template,
        flag: RewriteFlag,
    ) -> Option<Directive> {
        let causes = self.with_known_groups(|own| own.unknown.of_template(target));
        let scope = match flag {
            RewriteFlag::Redirect(_) => Scope::Location,
            RewriteFlag::Continue | RewriteFlag::Last | RewriteFlag::Break => Scope::Rule,
        };
        Some(Directive::If {
            block: vec![self.marker(causes, scope)?],
            value: Template(vec![TemplatePart::Path]),
            test: ValueTest::Matches(pattern.clone()),
            invert: false,
        })
    }

    /// Notes what a directive makes unknown, if it runs under a condition that is unknown for these `causes`. Returns what
    /// it would decide.
    fn note_effects(&mut self, directive: &Directive, causes: &Causes) -> Option<Scope> {
        match directive {
            Directive::If { value, test, block, .. } => {
                let causes = causes | &self.of_condition(value, test);
                if matches!(test, ValueTest::Matches(_)) {
                    self.unknown.groups.extend(&causes);
                }
                block.iter().filter_map(|inner| self.note_effects(inner, &causes)).max()
            }
            Directive::Set(name, value) => {
                self.unknown.add_variable(name, causes | &self.unknown.of_template(value));
                None
            }
            Directive::RequestHeader(name, value) => {
                self.unknown.add_header(name.as_str(), causes | &self.unknown.of_template(value));
                None
            }
            Directive::Return(400.., _) => Some(Scope::Outcome),
            Directive::Return(..) | Directive::Rewrite { flag: RewriteFlag::Redirect(_), .. } => {
                Some(Scope::Protections)
            }
            Directive::Rewrite { .. } => Some(Scope::Rule),
            Directive::Response(_) | Directive::GeoIp(_) => None,
        }
    }

    /// `None` if nothing is unknown.
    fn marker(&mut self, causes: Causes, scope: Scope) -> Option<Directive> {
        if causes.is_empty() {
            return None;
        }
        let variable: Arc<str> = format!("marker {}", self.markers.len()).into();
        self.markers.push(Marker { variable: Arc::clone(&variable), causes, scope });
        Some(Directive::Set(variable, Template::default()))
    }
}
