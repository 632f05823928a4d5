//! Simplifies the nginx snippets of an Ingress so that the proxy's interpreter can run them on a traced request.
//!
//! A snippet may read values that a trace does not know, such as the client's address. The interpreter cannot work with
//! unknown values. So the snippet is first *reduced*: each `if` whose condition is unknown is removed.
//!
//! The user must still be told if the result could have been different. So wherever an unknown value could change what
//! happens to the request, the reduced snippet gets an extra directive that sets a special variable, a [`Marker`].
//! After the snippet has run, the markers that are set show which of those places the request really reached.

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
    /// The variable that is set at this place. Its name has a space, so no snippet can use it.
    variable: Arc<str>,
    /// Why the value is unknown.
    causes: Causes,
    /// What the unknown value decides.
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
    /// The unknown inputs, to which the variables and headers that a snippet sets to unknown values are added.
    pub(super) unknown: &'e mut UnknownInputs,
    pub(super) markers: &'e mut Vec<Marker>,
    pub(super) client: Client,
}

impl Reduction<'_> {
    /// Reduces the directives of a server and a location.
    pub(super) fn directives(&mut self, directives: &Directives) -> Directives {
        let server = self.block(&directives.server);
        // After a `rewrite`, the location's directives run a second time. An early directive may then read a variable
        // that a later one has made unknown. So repeat the reduction until no more values become unknown, and keep only
        // the markers of the last round.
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

    /// Reduces the error pages that consist of directives.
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

    /// The directives that replace one directive in the reduced snippet. Any marker is put first, because the directive
    /// may end the request.
    fn directive(&mut self, directive: &Directive) -> Vec<Directive> {
        let marker = match directive {
            Directive::If { value, test, invert, block } => {
                let causes = self.condition_causes(value, test);
                if !causes.is_empty() {
                    return self.in_place_of_unknown_if(directive, causes);
                }

                let sets_groups = matches!(test, ValueTest::Matches(_)) && !invert;
                let block = if sets_groups {
                    self.with_known_groups(|reduction| reduction.block(block))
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
            // If the client's address cannot be read, the proxy does not consult the GeoIP database. So the result is
            // known.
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
                self.marker(self.unknown.template_causes(location), Scope::Location)
            }
            Directive::Return(..) | Directive::Response(_) => None,
        };

        match marker {
            Some(marker) => vec![marker, directive.clone()],
            None => vec![directive.clone()],
        }
    }

    /// Replaces an `if` whose condition is unknown. If its block could end or reroute the request, the replacement is a
    /// marker. Otherwise it is nothing.
    fn in_place_of_unknown_if(&mut self, directive: &Directive, causes: Causes) -> Vec<Directive> {
        let Some(scope) = self.note_effects(directive, &causes) else { return Vec::new() };
        Vec::from_iter(self.marker(causes, scope))
    }

    /// Why the condition of an `if` is not known. Empty if it is known.
    fn condition_causes(&self, value: &Template, test: &ValueTest) -> Causes {
        let mut causes = self.unknown.template_causes(value);
        if let ValueTest::Equals(expected) = test {
            causes.extend(self.unknown.template_causes(expected));
        }
        causes
    }

    /// Runs `reduce` with the capture groups (`$1` and so on) treated as known. That is right for directives that only
    /// run after a regular expression has matched a known value. Afterwards, groups that were unknown before are
    /// unknown again.
    fn with_known_groups<T>(&mut self, reduce: impl FnOnce(&mut Self) -> T) -> T {
        let outer_causes = std::mem::take(&mut self.unknown.groups);
        let result = reduce(self);
        self.unknown.groups.extend(outer_causes);
        result
    }

    /// For a `rewrite` whose target is unknown, a directive that sets a marker if the path matches the rewrite's
    /// pattern. `None` if the target is known.
    fn rewrite_marker(
        &mut self,
        pattern: &Substitution,
        target: &Template,
        flag: RewriteFlag,
    ) -> Option<Directive> {
        let causes = self.with_known_groups(|reduction| reduction.unknown.template_causes(target));
        let scope = match flag {
            RewriteFlag::Redirect(_) => Scope::Location,
            RewriteFlag::Continue | RewriteFlag::Last | RewriteFlag::Break => Scope::Rule,
        };
        let marker = self.marker(causes, scope)?;

        Some(Directive::If {
            value: Template(vec![TemplatePart::Path]),
            test: ValueTest::Matches(pattern.clone()),
            invert: false,
            block: vec![marker],
        })
    }

    /// Records the variables and headers that a directive makes unknown. `causes` says why it is unknown whether the
    /// directive runs at all, and is empty if it certainly does.
    ///
    /// Returns the widest part of the result that the directive could change. `None` if it neither ends nor reroutes
    /// the request.
    fn note_effects(&mut self, directive: &Directive, causes: &Causes) -> Option<Scope> {
        match directive {
            Directive::If { value, test, block, .. } => {
                let causes = causes | &self.condition_causes(value, test);
                if matches!(test, ValueTest::Matches(_)) {
                    self.unknown.groups.extend(&causes);
                }
                block.iter().filter_map(|inner| self.note_effects(inner, &causes)).max()
            }
            Directive::Set(name, value) => {
                self.unknown.add_variable(name, causes | &self.unknown.template_causes(value));
                None
            }
            Directive::RequestHeader(name, value) => {
                self.unknown.add_header(name.as_str(), causes | &self.unknown.template_causes(value));
                None
            }

            // Returning an error only changes the outcome. Any other response is served before later protections such
            // as authentication run, so it also changes which protections apply.
            Directive::Return(400.., _) => Some(Scope::Outcome),
            Directive::Return(..) | Directive::Rewrite { flag: RewriteFlag::Redirect(_), .. } => {
                Some(Scope::Protections)
            }
            Directive::Rewrite { .. } => Some(Scope::Rule),
            Directive::Response(_) | Directive::GeoIp(_) => None,
        }
    }

    /// Adds a marker, and returns the directive that sets its variable. `None` if nothing is unknown.
    fn marker(&mut self, causes: Causes, scope: Scope) -> Option<Directive> {
        if causes.is_empty() {
            return None;
        }
        let variable: Arc<str> = format!("marker {}", self.markers.len()).into();
        self.markers.push(Marker { variable: Arc::clone(&variable), causes, scope });
        Some(Directive::Set(variable, Template::default()))
    }
}
