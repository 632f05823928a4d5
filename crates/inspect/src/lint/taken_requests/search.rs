//! Sends samples to the contenders of a listener, and compares the winner with those that match too.

use std::collections::HashMap;

use portcullis_model::{
    Access, HeaderName, HeaderValue, Listener, PathMatch, ProtectionCategory, ProtectionComparer,
    ProtectionLoss, Protections, canonical_path,
};
use portcullis_routing::{Request, Scheme, order_between_namespaces};

use super::contenders::{Contender, ListenerContenders, may_lose_protection};
use super::findings::{Findings, Party, Taking};
use crate::samples::{self, HostSamples, PathGroup, Paths, RequestParts};

/// How often the matches of a listener may be looked at, in all and for each of them. This keeps the time linear.
const BASE_STEPS: usize = 2_000_000;
const STEPS_PER_MATCH: usize = 256;

type Group<'m> = PathGroup<'m, Contender<'m>>;

pub(super) fn examine<'m>(contenders: &ListenerContenders<'m>, findings: &mut Findings<'m>) {
    let mut search = Search {
        listener: contenders.listener,
        findings,
        comparer: ProtectionComparer::default(),
        steps_left: BASE_STEPS + STEPS_PER_MATCH * contenders.count,
        named_parts: HashMap::new(),
    };
    for (pattern, own) in &contenders.by_host {
        let host = samples::host_among(pattern, &contenders.by_host);
        let samples = HostSamples::among(pattern, own, &contenders.by_host);
        for stem in samples.regions() {
            if search.region(&samples, &host, stem) {
                continue;
            }
            let mut along = samples.along(stem).flat_map(|group| &group.items);
            if !search.findings.is_undecided(pattern)
                && let Some(protected) = along.find(|contender| contender.access.is_protected)
            {
                search.findings.add_undecided(pattern, Party::of(protected));
            }
            if search.steps_left == 0 {
                return search.findings.set_exhausted(pattern);
            }
        }
    }
}

struct Search<'s, 'm> {
    listener: &'m Listener,
    findings: &'s mut Findings<'m>,
    comparer: ProtectionComparer,
    steps_left: usize,
    /// The results of [`names_part_of`], by the precedence of both contenders.
    named_parts: HashMap<(usize, usize), bool>,
}

/// A request.
struct Sample<'s> {
    host: &'s str,
    path: &'s str,
    parts: RequestParts,
}

impl<'m> Search<'_, 'm> {
    /// Returns whether every request of the region was judged.
    fn region(&mut self, samples: &HostSamples<'_, 'm, Contender<'m>>, host: &str, stem: &str) -> bool {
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
            is_complete &= self.path(samples, host, path);
        }
        is_complete
    }

    /// Returns whether every request for the path was judged.
    fn path(&mut self, samples: &HostSamples<'_, 'm, Contender<'m>>, host: &str, path: &str) -> bool {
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
        let fields = samples::fields_of(&groups);
        for fields in &fields.samples {
            if !self.spend(contenders.len()) {
                return false;
            }
            self.request(&Sample { host, path, parts: RequestParts::of(fields) }, &contenders);
        }
        fields.is_complete
    }

    /// Reports the first contender whose protections the winner lacks.
    fn request(&mut self, sample: &Sample<'_>, contenders: &[&Contender<'m>]) {
        let headers = sample.headers();
        let RequestParts { method, query, .. } = &sample.parts;
        let request = Request::new(sample.host, sample.path, query, method, headers.as_slice());
        let mut matching: Vec<&Contender<'m>> =
            contenders.iter().copied().filter(|contender| contender.ordered.matches(&request)).collect();
        put_winner_first(self.listener, &mut matching);
        let Some(winner) = matching.first().filter(|winner| !winner.is_isolated) else { return };
        for (position, protected) in matching.iter().enumerate().skip(1) {
            let Some(loss) = self.loss(protected, winner) else { continue };
            if loss.lost == [ProtectionCategory::HttpsRedirect] && sample.was_https() {
                continue;
            }
            // What a rule in between has opened on purpose is not the protected rule's any more.
            let mut between = matching.iter().take(position).skip(1);
            if between
                .any(|other| self.loss(protected, other).is_some_and(|it| self.opens(other, protected, &it)))
            {
                continue;
            }
            let is_deliberate = self.opens(winner, protected, &loss);
            let taking = Taking { is_deliberate, loss, sample: sample.text(self.listener) };
            self.findings.add(Party::of(protected), Party::of(winner), taking);
            if !is_deliberate {
                return;
            }
        }
    }

    fn loss(&mut self, protected: &Contender<'m>, taker: &Contender<'m>) -> Option<ProtectionLoss> {
        // A route on two listeners takes nothing from itself.
        let is_own = protected.is_isolated && protected.ordered.route.origin == taker.ordered.route.origin;
        if !protected.access.is_protected || is_own || taker.is_protected_like(protected) {
            return None;
        }
        let loss = self.comparer.compare(&protected.access.protections, &taker.access.protections);
        (!loss.is_empty()).then_some(loss)
    }

    /// Whether a rule looks meant to exempt a part of the protected paths.
    fn opens(&mut self, taker: &Contender<'m>, protected: &Contender<'m>, loss: &ProtectionLoss) -> bool {
        if replaces_access_control(&taker.access.protections, &protected.access.protections, loss) {
            return false;
        }
        let entry = self.named_parts.entry((taker.precedence, protected.precedence));
        *entry.or_insert_with(|| names_part_of(&taker.ordered.matched.path, &protected.ordered.matched.path))
    }

    fn spend(&mut self, steps: usize) -> bool {
        self.steps_left = self.steps_left.saturating_sub(steps);
        self.steps_left > 0
    }
}

/// The first of the contenders that match a request gets it, unless it is a catch-all and another namespace has a match.
fn put_winner_first(listener: &Listener, matching: &mut [&Contender<'_>]) -> Option<()> {
    let first = *matching.first().filter(|first| first.ordered.rule.catch_all().is_some())?;
    let rivals = matching.iter().take_while(|other| other.shares_table_with(first));
    let rivals: Vec<_> = rivals.map(|rival| rival.ordered).collect();
    let deciding = rivals.get(*order_between_namespaces(listener.route_order, &rivals).first()?)?;
    let namespace = &deciding.route.origin.namespace;
    let winner = rivals.iter().position(|rival| rival.route.origin.namespace == *namespace)?;
    matching.get_mut(..=winner)?.rotate_right(1);
    Some(())
}

fn by_precedence<'g, 'm>(groups: &[&'g Group<'m>]) -> Vec<&'g Contender<'m>> {
    let mut contenders: Vec<_> = groups.iter().flat_map(|group| &group.items).collect();
    contenders.sort_by_key(|contender| contender.precedence);
    contenders
}

/// Whether the taker admits only known clients, by access control of its own in place of what it lacks. Its author then
/// wants less access, not more, and probably expects both to apply. A protection that both have, as from the Gateway,
/// shows nothing.
fn replaces_access_control(taker: &Protections, protected: &Protections, loss: &ProtectionLoss) -> bool {
    let lacks_access_control =
        loss.lost.iter().chain(&loss.weakened).any(|category| category.decides_access());
    let mut own = &taker.categories() - &protected.categories();
    own.retain(|category| category.decides_access());
    lacks_access_control && !own.is_empty() && taker.access() >= Access::KnownClients
}

/// Whether `inner` starts with more literal text than `outer`, and stays within it.
fn names_part_of(inner: &PathMatch, outer: &PathMatch) -> bool {
    let inner = Paths::of(inner);
    let outer = Paths::of(outer);
    let inner_stem = inner.stem();
    let outer_stem = outer.stem();
    // `/admin/.*\.js` names no more than `/admin`, whereas the one path `/` does name a part of the prefix `/`.
    let named = if matches!(inner, Paths::Exact(_)) { &inner_stem } else { inner_stem.trim_end_matches('/') };
    let is_longer = named.len() > outer_stem.trim_end_matches('/').len();
    is_longer && (outer.is_literal() || inner.is_within(&outer))
}

impl Sample<'_> {
    /// Whether a load balancer says so. A rule for that is the usual exception from a redirect to HTTPS.
    fn was_https(&self) -> bool {
        self.parts.headers.iter().any(|(name, value)| name == "x-forwarded-proto" && value == "https")
    }

    /// With `host`, unless a match requires another.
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

    /// Like the arguments of `explain`.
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
