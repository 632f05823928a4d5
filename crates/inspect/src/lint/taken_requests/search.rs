//! Searches one listener for requests that a rule takes away from a protected rule.
//!
//! The *contenders* are the matches that compete for the listener's requests. The search makes up sample requests. For
//! each, it compares the contender that wins with the others that match too, to see whether the winner lacks their
//! protections.
//!
//! The paths of a host are searched region by region. A *region* consists of the paths that start with one *stem*: the
//! literal text with which a path match begins.

use std::collections::HashMap;

use portcullis_model::{
    Access, HeaderName, HeaderValue, Listener, PathMatch, ProtectionCategory, ProtectionComparer,
    ProtectionLoss, Protections, canonical_path,
};
use portcullis_routing::{Request, Scheme, order_between_namespaces};

use super::contenders::{Contender, ListenerContenders, may_lose_protection};
use super::findings::{Findings, Party, Taking};
use crate::samples::{self, HostSamples, PathGroup, Paths, RequestParts};

/// The budget of a listener's search, in steps. One step is one look at a match. The budget is a base amount plus an
/// amount for each match, which keeps the time linear in the number of matches.
const BASE_STEPS: usize = 2_000_000;
const STEPS_PER_MATCH: usize = 256;

/// The contenders that have the same path match.
type Group<'m> = PathGroup<'m, Contender<'m>>;

/// Searches one listener. Hosts that cannot be searched completely are recorded as undecided.
pub(super) fn examine<'m>(contenders: &ListenerContenders<'m>, findings: &mut Findings<'m>) {
    let mut search = Search {
        listener: contenders.listener,
        findings,
        comparer: ProtectionComparer::default(),
        steps_left: BASE_STEPS + STEPS_PER_MATCH * contenders.count,
        singles_out_cache: HashMap::new(),
    };

    for (pattern, host_contenders) in &contenders.by_host {
        let host = samples::host_among(pattern, &contenders.by_host);
        let samples = HostSamples::among(pattern, host_contenders, &contenders.by_host);
        for stem in samples.regions() {
            let is_complete = search.search_region(&samples, &host, stem);
            if is_complete {
                continue;
            }

            let mut in_region = samples.along(stem).flat_map(|group| &group.items);
            if !search.findings.is_undecided(pattern)
                && let Some(protected) = in_region.find(|contender| contender.access.is_protected)
            {
                search.findings.add_undecided(pattern, Party::for_contender(protected));
            }
            if search.steps_left == 0 {
                search.findings.set_exhausted(pattern);
                return;
            }
        }
    }
}

struct Search<'s, 'm> {
    listener: &'m Listener,
    findings: &'s mut Findings<'m>,
    comparer: ProtectionComparer,
    steps_left: usize,
    /// The cached results of [`singles_out_part_of`], by the precedence of both contenders.
    singles_out_cache: HashMap<(usize, usize), bool>,
}

/// A made-up request.
struct Sample<'s> {
    host: &'s str,
    path: &'s str,
    parts: RequestParts,
}

impl<'m> Search<'_, 'm> {
    /// Judges the requests whose paths start with `stem`. Returns whether every one of them was judged.
    fn search_region(
        &mut self,
        samples: &HostSamples<'_, 'm, Contender<'m>>,
        host: &str,
        stem: &str,
    ) -> bool {
        let groups: Vec<&Group<'m>> = samples.along(stem).collect();
        let contenders = by_precedence(&groups);
        if !self.spend(contenders.len()) {
            return false;
        }
        if !may_lose_protection(contenders) {
            return true;
        }

        let paths = samples.paths_in(stem);
        let mut is_complete = paths.is_complete && groups.iter().all(|group| group.is_searchable());
        for path in &paths.samples {
            is_complete &= self.search_path(samples, host, path);
        }
        is_complete
    }

    /// Judges the requests for one path, with each relevant method, header and query.
    /// Returns whether every one was judged.
    fn search_path(&mut self, samples: &HostSamples<'_, 'm, Contender<'m>>, host: &str, path: &str) -> bool {
        // The proxy rejects a path without a canonical form.
        let Ok(path) = &canonical_path(path) else { return true };

        let mut groups: Vec<&Group<'m>> = samples.along(path).collect();
        if !self.spend(groups.len()) {
            return false;
        }

        groups.retain(|group| group.matches(path));
        let contenders = by_precedence(&groups);
        if !may_lose_protection(contenders.iter().copied()) {
            return self.spend(contenders.len());
        }

        let variants = samples::fields_of(&groups);
        for fields in &variants.samples {
            if !self.spend(contenders.len()) {
                return false;
            }
            self.judge_request(&Sample { host, path, parts: RequestParts::from_fields(fields) }, &contenders);
        }
        variants.is_complete
    }

    /// Records the contenders that match a request, and whose protections its winner lacks. It stops after the first
    /// loss that does not look deliberate.
    fn judge_request(&mut self, sample: &Sample<'_>, contenders: &[&Contender<'m>]) {
        let headers = sample.headers();
        let RequestParts { method, query, .. } = &sample.parts;
        let request = Request::new(sample.host, sample.path, query, method, headers.as_slice());
        let mut matching: Vec<&Contender<'m>> =
            contenders.iter().copied().filter(|contender| contender.ordered.matches(&request)).collect();
        put_winner_first(self.listener, &mut matching);

        let Some((winner, losers)) = matching.split_first() else { return };
        // Isolated contenders belong to another listener and get no requests here. They come last, so if the winner is
        // isolated, no rule gets the request.
        if winner.is_isolated {
            return;
        }

        for (position, protected) in losers.iter().enumerate() {
            let Some(loss) = self.loss(protected, winner) else { continue };
            if loss.lost == [ProtectionCategory::HttpsRedirect] && sample.is_forwarded_https() {
                continue;
            }

            // If a rule between the winner and `protected` deliberately exempts this request, `protected` would not
            // have got the request anyway. The winner then takes nothing from it.
            let mut between = losers.iter().take(position);
            if between.any(|other| self.takes_deliberately(other, protected)) {
                continue;
            }

            let is_deliberate = self.is_meant_as_exemption(winner, protected, &loss);
            let taking = Taking { is_deliberate, loss, sample: sample.text(self.listener) };
            self.findings.add(Party::for_contender(protected), Party::for_contender(winner), taking);
            if !is_deliberate {
                return;
            }
        }
    }

    /// What a request loses if `taker` gets it instead of `protected`. `None` if it loses nothing.
    fn loss(&mut self, protected: &Contender<'m>, taker: &Contender<'m>) -> Option<ProtectionLoss> {
        // A route can be attached to both a wildcard listener and the specific one. It takes nothing from itself.
        let is_same_route =
            protected.is_isolated && protected.ordered.route.origin == taker.ordered.route.origin;
        if !protected.access.is_protected || is_same_route || taker.is_protected_like(protected) {
            return None;
        }

        let loss = self.comparer.compare(&protected.access.protections, &taker.access.protections);
        if loss.is_empty() { None } else { Some(loss) }
    }

    /// Whether `taker` lacks a protection of `protected`, and that seems intended.
    fn takes_deliberately(&mut self, taker: &Contender<'m>, protected: &Contender<'m>) -> bool {
        let Some(loss) = self.loss(protected, taker) else { return false };
        self.is_meant_as_exemption(taker, protected, &loss)
    }

    /// Whether the taker seems intended to exempt a part of the protected paths: it names a longer path within them,
    /// and does not replace the lost access control with one of its own.
    fn is_meant_as_exemption(
        &mut self,
        taker: &Contender<'m>,
        protected: &Contender<'m>,
        loss: &ProtectionLoss,
    ) -> bool {
        if replaces_access_control(&taker.access.protections, &protected.access.protections, loss) {
            return false;
        }
        let entry = self.singles_out_cache.entry((taker.precedence, protected.precedence));
        *entry.or_insert_with(|| {
            singles_out_part_of(&taker.ordered.matched.path, &protected.ordered.matched.path)
        })
    }

    /// Takes steps from the budget. Returns false if that is used up.
    fn spend(&mut self, steps: usize) -> bool {
        self.steps_left = self.steps_left.saturating_sub(steps);
        self.steps_left > 0
    }
}

/// Moves the contender that gets a request to the front of those that match it, and keeps the order of the others.
fn put_winner_first(listener: &Listener, matching: &mut [&Contender<'_>]) {
    if let Some(winner) = winner_over_catch_all(listener, matching)
        && let Some(up_to_winner) = matching.get_mut(..=winner)
    {
        up_to_winner.rotate_right(1);
    }
}

/// The index of the winner, if the first matching contender is a catch-all rule. Otherwise `None`, and the first one
/// wins.
///
/// A catch-all is special because it can lose to a later match from another namespace. `order_between_namespaces`
/// decides which namespace gets the request, and the first contender of that namespace wins.
fn winner_over_catch_all(listener: &Listener, matching: &[&Contender<'_>]) -> Option<usize> {
    let first = *matching.first()?;
    first.ordered.rule.catch_all()?;

    let same_table = matching.iter().take_while(|other| other.shares_table_with(first));
    let rivals: Vec<_> = same_table.map(|rival| rival.ordered).collect();
    let deciding_index = *order_between_namespaces(listener.route_order, &rivals).first()?;
    let namespace = &rivals.get(deciding_index)?.route.origin.namespace;
    rivals.iter().position(|rival| rival.route.origin.namespace == *namespace)
}

fn by_precedence<'g, 'm>(groups: &[&'g Group<'m>]) -> Vec<&'g Contender<'m>> {
    let mut contenders: Vec<_> = groups.iter().flat_map(|group| &group.items).collect();
    contenders.sort_by_key(|contender| contender.precedence);
    contenders
}

/// Whether the taker lacks some access control of the protected rule, but restricts clients in a different way of its
/// own.
///
/// The taker's author then wants less access, not more, and probably expects both restrictions to apply. So the loss is
/// not deliberate. A protection that both rules have, such as one from the Gateway, does not count as the taker's own.
fn replaces_access_control(taker: &Protections, protected: &Protections, loss: &ProtectionLoss) -> bool {
    let lacks_access_control =
        loss.lost.iter().chain(&loss.weakened).any(|category| category.decides_access());
    let taker_only = &taker.categories() - &protected.categories();
    let has_own_access_control = taker_only.iter().any(|category| category.decides_access());
    lacks_access_control && has_own_access_control && taker.access() >= Access::KnownClients
}

/// Whether `inner` singles out a part of `outer`: it starts with longer literal text, and matches only paths of
/// `outer`.
fn singles_out_part_of(inner: &PathMatch, outer: &PathMatch) -> bool {
    let inner = Paths::from_match(inner);
    let outer = Paths::from_match(outer);
    let inner_stem = inner.stem();
    let outer_stem = outer.stem();

    // A final slash does not make a stem longer: `/admin/.*\.js` singles out no more than `/admin` does. An exact path
    // keeps its slash, because the exact path `/` does single out a part of the prefix `/`.
    let inner_text =
        if matches!(inner, Paths::Exact(_)) { &inner_stem } else { inner_stem.trim_end_matches('/') };
    let is_longer = inner_text.len() > outer_stem.trim_end_matches('/').len();
    is_longer && (outer.is_literal() || inner.is_within(&outer))
}

impl Sample<'_> {
    /// Whether the request has the header with which a load balancer says that it came by HTTPS. A rule that matches
    /// this header is the usual, intended exception to a redirect to HTTPS.
    fn is_forwarded_https(&self) -> bool {
        self.parts.headers.iter().any(|(name, value)| name == "x-forwarded-proto" && value == "https")
    }

    /// The request's headers. `host` is added, unless a match has required another value for it.
    fn headers(&self) -> Vec<(HeaderName, HeaderValue)> {
        let mut headers: Vec<(&str, &str)> =
            self.parts.headers.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        if !headers.iter().any(|(name, _)| *name == "host") {
            headers.push(("host", self.host));
        }
        let parsed =
            |(name, value): (&str, &str)| Some((HeaderName::new(name)?, HeaderValue::new(value.as_bytes())?));
        headers.into_iter().filter_map(parsed).collect()
    }

    /// The request in the form of the arguments of `explain`.
    fn text(&self, listener: &Listener) -> String {
        let RequestParts { method, headers, query } = &self.parts;
        let scheme = Scheme::of(&listener.protocol).unwrap_or(Scheme::Http);
        let port = if listener.port == scheme.default_port() {
            String::new()
        } else {
            format!(":{}", listener.port)
        };
        let separator = if query.is_empty() { "" } else { "?" };
        let url = format!("{}://{}{port}{}{separator}{query}", scheme.as_str(), self.host, self.path);
        let mut words = vec![method.clone(), url];
        words.extend(headers.iter().map(|(name, value)| format!("-H '{name}: {value}'")));
        words.join(" ")
    }
}
