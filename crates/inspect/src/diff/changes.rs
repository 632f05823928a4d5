//! Traces samples through both configurations, and collects their differences.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_model::HostPattern;

use super::entries::Entry;
use super::exposure::{FurtherRequest, repeated_slash};
use super::treatment::{RequestResult, Treatment, Winner};
use super::undecided::UndecidedRules;
use super::verdict::Judge;
use super::{Both, Change, Configuration, Diff, Difference, Group, Requests, Sample};
use crate::credentials::{shown_pair, shown_url};
use crate::samples::{self, Fields, HostItems, HostSamples, Matches, RequestParts};
use crate::trace::{ConnectionQuery, Detail, Explainer, RequestQuery, l4};

/// The most samples of one comparison. Further changed rules are reported as undecided.
const MAX_SAMPLES: usize = 1_000_000;

/// What makes the samples of an entry the same change.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ChangeKey {
    scheme: &'static str,
    old_rule: Option<Winner>,
    new_rule: Option<Winner>,
    group: Group,
    aspects: BTreeSet<&'static str>,
}

pub(super) struct Collector<'c> {
    judge: Judge<'c>,
    changes: BTreeMap<Difference, Vec<Requests>>,
    undecided: UndecidedRules<'c>,
    /// Of the current entry.
    seen: BTreeSet<ChangeKey>,
    /// The schemes, hosts and new rules of the current entry that have had their further requests.
    extended: BTreeSet<(&'static str, String, Option<Winner>)>,
    samples: usize,
}

/// An entry, and what is needed to sample it.
struct Sampling<'s, 'm> {
    entry: &'s Entry,
    matches: &'s Matches<'m>,
    explainers: Both<Explainer>,
}

impl<'c> Collector<'c> {
    pub(super) fn new(configurations: Both<&'c Configuration>) -> Self {
        Collector {
            judge: Judge::new(configurations),
            changes: BTreeMap::new(),
            undecided: UndecidedRules::new(configurations),
            seen: BTreeSet::new(),
            extended: BTreeSet::new(),
            samples: 0,
        }
    }

    pub(super) fn finish(self) -> Diff {
        let change = |(difference, requests): (Difference, _)| Change {
            group: difference.group(),
            difference,
            requests,
        };
        let mut changes: Vec<Change> = self.changes.into_iter().map(change).collect();
        changes.sort_by_key(|change| change.group);
        Diff {
            changes,
            may_change: self.undecided.finish(),
            not_compared: Vec::new(),
            new_acknowledgements: Vec::new(),
            accepted: Vec::new(),
            existing_errors: Vec::new(),
            own_errors: Both::default(),
        }
    }

    /// Adds a difference that concerns all clients of an entry.
    pub(super) fn add_for_port(&mut self, entry: &Entry, matches: &Matches<'_>, difference: Difference) {
        let host = matches.by_host.keys().next().map(|pattern| samples::host(pattern, matches));
        let Some((scheme, host)) = matches.schemes.first().zip(host) else { return };
        let sample = sample(entry, format!("{scheme}://{host}:{}", entry.port));
        let requests = Requests {
            scope: format!("port {}", entry.port),
            sample,
            sources: Vec::new(),
            routes: Both::default(),
        };
        self.changes.entry(difference).or_default().push(requests);
    }

    /// Adds a difference in all requests for some hosts of a port.
    pub(super) fn add_for_hosts(
        &mut self,
        entry: &Entry,
        matches: &Matches<'_>,
        hosts: &HostPattern,
        difference: Difference,
    ) {
        let scheme = matches.schemes.first().copied().unwrap_or("http");
        let sample = sample(entry, format!("{scheme}://{}:{}", samples::host(hosts, matches), entry.port));
        let requests = Requests {
            scope: format!("host {hosts}, port {}", entry.port),
            sample,
            sources: Vec::new(),
            routes: Both::default(),
        };
        self.changes.entry(difference).or_default().push(requests);
    }

    pub(super) fn examine(&mut self, entry: &Entry, matches: &Matches<'_>) {
        self.seen.clear();
        self.extended.clear();
        let sampling = Sampling { entry, matches, explainers: entry.models.map(Explainer::new) };
        for (pattern, own) in &matches.by_host {
            if !self.examine_host(&sampling, pattern, own) {
                let all = || matches.by_host.values().flat_map(HostItems::iter);
                return self.undecided.add(all().filter(|item| item.has_changed), all());
            }
        }
    }

    /// Returns false if the samples are used up.
    fn examine_host<'m>(
        &mut self,
        sampling: &Sampling<'_, 'm>,
        pattern: &HostPattern,
        own: &HostItems<'m>,
    ) -> bool {
        let Sampling { entry, matches, .. } = sampling;
        let host = match &entry.call {
            Some((service, _)) => service.clone(),
            None => samples::host(pattern, matches),
        };
        let is_http = |scheme: &&&str| scheme.starts_with("http");
        let mut samples = HostSamples::new(pattern, own, matches);
        let paths = samples.paths();
        if !paths.is_empty() {
            for scheme in matches.schemes.iter().filter(|scheme| !is_http(scheme)) {
                self.connection(entry, scheme, &host);
            }
        }
        for path in &paths {
            if self.samples >= MAX_SAMPLES {
                return false;
            }
            for fields in &samples.fields(path) {
                for scheme in matches.schemes.iter().filter(is_http) {
                    self.request_and_further(sampling, scheme, &host, path, fields);
                }
            }
        }
        if !samples.undecided.is_empty() {
            let covering = pattern.covering().filter_map(|pattern| matches.by_host.get(&pattern));
            self.undecided.add(samples.undecided.into_iter(), covering.flat_map(HostItems::iter));
        }
        true
    }

    /// Examines a request, and those that its new rule may expose.
    fn request_and_further(
        &mut self,
        sampling: &Sampling<'_, '_>,
        scheme: &'static str,
        host: &str,
        path: &str,
        fields: &Fields<'_>,
    ) {
        let sample = |path: &str| request_sample(sampling.entry, scheme, host, path, fields);
        let mut further = BTreeSet::new();
        let mut spellings = Vec::new();
        trace(sampling, sample(path), |query, sample, treatments| {
            further = self.further_requests(sampling.entry, scheme, query, &treatments);
            spellings = repeated_slash::spellings(&treatments);
            self.compare(sampling.entry, scheme, sample, treatments);
        });
        for FurtherRequest { method, path } in further {
            let mut request = sample(&path);
            request.method = method.or(request.method);
            trace(sampling, request, |_, sample, treatments| {
                self.compare(sampling.entry, scheme, sample, treatments);
            });
        }
        // Any other change to these is of no interest, and every rule would have one.
        for spelling in spellings {
            self.samples += 1;
            trace(sampling, sample(&spelling), |_, sample, treatments| {
                if repeated_slash::is_opened(&treatments) {
                    self.compare(sampling.entry, scheme, sample, treatments);
                }
            });
        }
    }

    /// Further requests for the same host, the first time that the new rule of a request has any.
    fn further_requests(
        &mut self,
        entry: &Entry,
        scheme: &'static str,
        query: &RequestQuery,
        treatments: &Both<Treatment<'_>>,
    ) -> BTreeSet<FurtherRequest> {
        let key = (scheme, query.server.clone(), treatments.new.winner.clone());
        if entry.call.is_some() || self.extended.contains(&key) {
            return BTreeSet::new();
        }
        let further = self.judge.further_requests(treatments);
        if !further.is_empty() {
            self.extended.insert(key);
        }
        further
    }

    fn connection(&mut self, entry: &Entry, scheme: &'static str, host: &str) {
        let sample = sample(entry, format!("{scheme}://{host}:{}", entry.port));
        let Some(Ok(query)) = ConnectionQuery::parse(&sample.url) else { return };
        let explanations = entry.models.map(|model| l4::explain(model, &query));
        let treatments = explanations
            .map_with_side(|side, explanation| Treatment::of_connection(explanation, entry.models.get(side)));
        self.compare(entry, scheme, sample, treatments);
    }

    fn compare(
        &mut self,
        entry: &Entry,
        scheme: &'static str,
        sample: Sample,
        mut treatments: Both<Treatment<'_>>,
    ) {
        self.samples += 1;
        for treatment in [&mut treatments.old, &mut treatments.new] {
            if entry.call.is_some() && treatment.model.ports.is_empty() {
                treatment.result = Some(RequestResult::NotIntercepted);
            }
        }
        let Some(verdict) = self.judge.verdict(&treatments, entry.call.is_some()) else { return };
        let difference = &verdict.difference;
        let key = ChangeKey {
            scheme,
            old_rule: treatments.old.winner.clone(),
            new_rule: treatments.new.winner.clone(),
            group: difference.group(),
            aspects: difference.old.iter().chain(&difference.new).map(|statement| statement.aspect).collect(),
        };
        if self.seen.insert(key) {
            let sources = self.judge.sources(&treatments, &verdict);
            let routes = treatments.map(|it| it.winner.as_ref().map(|winner| winner.route.clone()));
            let requests =
                Requests { scope: scope(entry, &treatments), sample: redacted(sample), sources, routes };
            self.changes.entry(verdict.difference).or_default().push(requests);
        }
    }
}

/// Gives `examine` what each side does with a request, unless neither reads it.
fn trace(
    sampling: &Sampling<'_, '_>,
    sample: Sample,
    examine: impl FnOnce(&RequestQuery, Sample, Both<Treatment<'_>>),
) {
    let method = sample.method.as_deref().unwrap_or_default();
    let Ok(query) = RequestQuery::new(method, &sample.url, &sample.headers) else { return };
    let explanations = sampling.explainers.map(|explainer| explainer.explain_in(&query, Detail::Outcome));
    let has_l4_listener = explanations.old.has_l4_listener() || explanations.new.has_l4_listener();
    let has_http_rule = explanations.old.has_http_rule() || explanations.new.has_http_rule();
    // Then the sample of the connection shows the change.
    if has_l4_listener && !has_http_rule {
        return;
    }
    let mut treatments = explanations.map_with_side(|side, explanation| {
        Treatment::of_request(&query, explanation, sampling.entry.models.get(side))
    });
    if treatments.old.is_of_ingress() || treatments.new.is_of_ingress() {
        treatments.old.ignore_not_found_rule();
        treatments.new.ignore_not_found_rule();
    }
    examine(&query, sample, treatments);
}

/// What both rules match.
fn scope(entry: &Entry, treatments: &Both<Treatment<'_>>) -> String {
    let matched = match treatments.map(|it| it.winner.as_ref().map(|winner| winner.scope.as_str())) {
        Both { old: Some(old), new: Some(new) } if old != new => {
            format!("only requests that matched {old} and now match {new}")
        }
        Both { old, new } => new.or(old).unwrap_or("no rule").to_owned(),
    };
    match &entry.call {
        Some((service, client)) => format!("from {client} to {service}: {matched}"),
        None => matched,
    }
}

fn sample(entry: &Entry, url: String) -> Sample {
    let client = entry.call.as_ref().map(|(_, client)| client.clone());
    Sample { method: None, url, headers: Vec::new(), gateway: entry.gateway.clone(), client }
}

fn redacted(sample: Sample) -> Sample {
    let url = shown_url(&sample.url);
    Sample { url, headers: sample.headers.iter().map(|header| shown_pair(header, ": ")).collect(), ..sample }
}

fn request_sample(entry: &Entry, scheme: &str, host: &str, path: &str, fields: &Fields<'_>) -> Sample {
    let RequestParts { method, headers, query } = RequestParts::of(fields);
    let is_default_port = matches!((scheme, entry.port), ("http", 80) | ("https", 443));
    let port = if is_default_port { String::new() } else { format!(":{}", entry.port) };
    let separator = if query.is_empty() { "" } else { "?" };
    Sample {
        method: Some(method),
        headers: headers.iter().map(|(name, value)| format!("{name}: {value}")).collect(),
        ..sample(entry, format!("{scheme}://{host}{port}{path}{separator}{query}"))
    }
}
