//! The main loop of `diff`: traces made-up requests (*samples*) through the old and the new configuration (the two
//! *sides*), and collects the differences in what the sides do with them (their *treatments*).
//!
//! The work is done entry by entry. An *entry* is one port of a Gateway or Service, paired across both sides.
//!
//! A changed rule can also open a way to a backend that another rule protects. The ordinary samples may miss that, so
//! *further requests* are traced as well, which try to reach the protected paths through the changed rule.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_model::HostPattern;

use super::entries::Entry;
use super::exposure::{Arrival, FurtherRequest, repeated_slash};
use super::treatment::{RequestResult, Treatment, Winner};
use super::undecided::UndecidedRules;
use super::verdict::Judge;
use super::{Both, Change, Configuration, Diff, Difference, Group, Requests, Sample};
use crate::credentials::{shown_pair, shown_url};
use crate::samples::{self, Fields, HostItems, HostSamples, Matches, RequestParts};
use crate::trace::{ConnectionQuery, Detail, Explainer, RequestQuery, l4};

/// The most samples of one comparison. Changed rules that are not fully sampled by then are reported as *undecided*,
/// which means that their requests may have changed.
const MAX_SAMPLES: usize = 1_000_000;

/// Identifies a change within an entry. Many samples show the same change, so only the first sample with each key is
/// reported. A `Winner` is the rule that gets the sample.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ChangeKey {
    scheme: &'static str,
    old_rule: Option<Winner>,
    new_rule: Option<Winner>,
    group: Group,
    /// The topics of the facts that differ between the two sides.
    aspects: BTreeSet<&'static str>,
}

/// Collects the changes of all entries into a `Diff`.
pub(super) struct Collector<'c> {
    judge: Judge<'c>,
    changes: BTreeMap<Difference, Vec<Requests>>,
    undecided: UndecidedRules<'c>,
    /// The changes of the current entry that have already been reported with a sample.
    reported_changes: BTreeSet<ChangeKey>,
    /// The rules of the current entry whose further requests have been examined.
    rules_with_further_requests: BTreeSet<RuleOnHost>,
    /// How many samples have been examined, for `MAX_SAMPLES`.
    sample_count: usize,
}

/// The rule that the new side chooses, for one scheme and host.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct RuleOnHost {
    scheme: &'static str,
    host: String,
    rule: Option<Winner>,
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
            reported_changes: BTreeSet::new(),
            rules_with_further_requests: BTreeSet::new(),
            sample_count: 0,
        }
    }

    pub(super) fn finish(self) -> Diff {
        let mut changes = Vec::new();
        for (difference, requests) in self.changes {
            changes.push(Change { group: difference.group(), difference, requests });
        }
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
        // Any host and scheme of the port will do as the sample.
        let Some(pattern) = matches.by_host.keys().next() else { return };
        let Some(scheme) = matches.schemes.first() else { return };
        let host = samples::host(pattern, matches);
        let sample = sample(entry, format!("{scheme}://{host}:{}", entry.port));
        let requests = Requests {
            scope: format!("port {}", entry.port),
            sample,
            sources: Vec::new(),
            routes: Both::default(),
        };
        self.changes.entry(difference).or_default().push(requests);
    }

    /// Adds a difference that concerns all of an entry's requests whose host matches `hosts`.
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

    /// Samples each host of an entry, and records the differences. `matches` indexes the rules of both sides by host.
    ///
    /// If `MAX_SAMPLES` is reached, all changed rules of the entry are recorded as undecided.
    pub(super) fn examine(&mut self, entry: &Entry, matches: &Matches<'_>) {
        self.reported_changes.clear();
        self.rules_with_further_requests.clear();

        let sampling = Sampling { entry, matches, explainers: entry.models.map(Explainer::new) };
        for (pattern, host_items) in &matches.by_host {
            let is_complete = self.examine_host(&sampling, pattern, host_items);
            if !is_complete {
                let all_items = || matches.by_host.values().flat_map(HostItems::iter);
                self.undecided.add(all_items().filter(|item| item.has_changed), all_items());
                return;
            }
        }
    }

    /// Examines the connections and requests for one host pattern. Returns false if it stopped at `MAX_SAMPLES`.
    fn examine_host<'m>(
        &mut self,
        sampling: &Sampling<'_, 'm>,
        pattern: &HostPattern,
        host_items: &HostItems<'m>,
    ) -> bool {
        let Sampling { entry, matches, .. } = sampling;
        let host = match &entry.call {
            // A pod's call to a Service goes to the Service's name, so no host has to be made up.
            Some(call) => call.service_host.clone(),
            None => samples::host(pattern, matches),
        };
        let is_http = |scheme: &&&str| scheme.starts_with("http");
        let mut samples = HostSamples::new(pattern, host_items, matches);
        let paths = samples.paths();

        // Without paths, the host has nothing to sample. Otherwise, TCP, TLS and UDP get one sample each.
        if !paths.is_empty() {
            for scheme in matches.schemes.iter().filter(|scheme| !is_http(scheme)) {
                self.examine_connection(entry, scheme, &host);
            }
        }

        for path in &paths {
            if self.sample_count >= MAX_SAMPLES {
                return false;
            }
            for fields in &samples.fields(path) {
                for scheme in matches.schemes.iter().filter(is_http) {
                    self.examine_request(sampling, scheme, &host, path, fields);
                }
            }
        }

        if !samples.undecided.is_empty() {
            // These rules of the host were too costly to sample. They may take requests from any rule whose hostname
            // pattern covers this host, so those rules are passed along too.
            let covering = pattern.covering().filter_map(|pattern| matches.by_host.get(&pattern));
            self.undecided.add(samples.undecided.into_iter(), covering.flat_map(HostItems::iter));
        }
        true
    }

    /// Examines one sample request. Then examines the further requests that the sample leads to, and the spellings of
    /// its path with a repeated slash.
    fn examine_request(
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
            // An arrival is a request as a backend receives it. These are the arrivals that only the new side causes.
            let new_arrivals = self.judge.new_arrivals(&treatments);
            further = self.further_requests(sampling.entry, scheme, query, &treatments, &new_arrivals);
            spellings = repeated_slash::spellings(&treatments);
            self.compare_with_arrivals(sampling.entry, scheme, sample, treatments, &new_arrivals);
        });

        for FurtherRequest { method, path } in further {
            let mut request = sample(&path);
            request.method = method.or(request.method);
            trace(sampling, request, |_, sample, treatments| {
                self.compare(sampling.entry, scheme, sample, treatments);
            });
        }
        // A path with a repeated slash (`/a//b`) is only reported if it now bypasses a protection. Reporting its other
        // changes would add noise to every changed rule.
        for spelling in spellings {
            self.sample_count += 1;
            trace(sampling, sample(&spelling), |_, sample, treatments| {
                if repeated_slash::bypasses_block(&treatments) {
                    self.compare(sampling.entry, scheme, sample, treatments);
                }
            });
        }
    }

    /// The further requests that test whether the sample's new rule exposes a backend. Empty if they have already been
    /// returned for this scheme, host and rule, and always empty for a pod's call to a Service.
    fn further_requests(
        &mut self,
        entry: &Entry,
        scheme: &'static str,
        query: &RequestQuery,
        treatments: &Both<Treatment<'_>>,
        new_arrivals: &[Arrival<'_>],
    ) -> BTreeSet<FurtherRequest> {
        let key = RuleOnHost { scheme, host: query.server.clone(), rule: treatments.new.winner.clone() };
        if entry.call.is_some() || self.rules_with_further_requests.contains(&key) {
            return BTreeSet::new();
        }

        let further = self.judge.further_requests(treatments, new_arrivals);
        if !further.is_empty() {
            self.rules_with_further_requests.insert(key);
        }
        further
    }

    /// Examines a TCP or TLS connection, or a UDP datagram, to a host.
    fn examine_connection(&mut self, entry: &Entry, scheme: &'static str, host: &str) {
        let sample = sample(entry, format!("{scheme}://{host}:{}", entry.port));
        let Some(Ok(query)) = ConnectionQuery::parse(&sample.url) else { return };
        let explanations = entry.models.map(|model| l4::explain(model, &query));
        let treatments = explanations.map_with_side(|side, explanation| {
            Treatment::for_connection(explanation, entry.models.get(side))
        });
        self.compare(entry, scheme, sample, treatments);
    }

    /// Compares what the two sides do with a sample, and records the difference unless an earlier sample showed it.
    fn compare(
        &mut self,
        entry: &Entry,
        scheme: &'static str,
        sample: Sample,
        treatments: Both<Treatment<'_>>,
    ) {
        let new_arrivals = self.judge.new_arrivals(&treatments);
        self.compare_with_arrivals(entry, scheme, sample, treatments, &new_arrivals);
    }

    /// Like `compare`, for a sample whose new arrivals at backends are already known.
    fn compare_with_arrivals(
        &mut self,
        entry: &Entry,
        scheme: &'static str,
        sample: Sample,
        mut treatments: Both<Treatment<'_>>,
        new_arrivals: &[Arrival<'_>],
    ) {
        self.sample_count += 1;

        // For a call to a Service, a model without ports means that this side has no routes for the call. The call then
        // goes straight to the Service and bypasses the proxy.
        for treatment in [&mut treatments.old, &mut treatments.new] {
            if entry.call.is_some() && treatment.model.ports.is_empty() {
                treatment.result = Some(RequestResult::NotIntercepted);
            }
        }

        let Some(verdict) = self.judge.verdict(&treatments, new_arrivals, entry.call.is_some()) else {
            return;
        };
        let difference = &verdict.difference;
        let key = ChangeKey {
            scheme,
            old_rule: treatments.old.winner.clone(),
            new_rule: treatments.new.winner.clone(),
            group: difference.group(),
            aspects: difference.old.iter().chain(&difference.new).map(|statement| statement.aspect).collect(),
        };

        if self.reported_changes.insert(key) {
            let sources = self.judge.sources(&treatments, &verdict);
            let routes =
                treatments.map(|treatment| treatment.winner.as_ref().map(|winner| winner.route.clone()));
            let requests =
                Requests { scope: scope(entry, &treatments), sample: redacted(sample), sources, routes };
            self.changes.entry(verdict.difference).or_default().push(requests);
        }
    }
}

/// Traces a request through both sides, and passes the two treatments to `examine`.
///
/// `examine` is not called if the sample is no valid request, or if only a TCP or TLS listener takes it.
fn trace(
    sampling: &Sampling<'_, '_>,
    sample: Sample,
    examine: impl FnOnce(&RequestQuery, Sample, Both<Treatment<'_>>),
) {
    let method = sample.method.as_deref().unwrap_or_default();
    let Ok(query) = RequestQuery::new(method, &sample.url, &sample.headers) else { return };
    let explanations =
        sampling.explainers.map(|explainer| explainer.explain_with_detail(&query, Detail::Outcome));

    let has_l4_listener = explanations.old.has_l4_listener() || explanations.new.has_l4_listener();
    let has_http_rule = explanations.old.has_http_rule() || explanations.new.has_http_rule();
    // The request goes to a TCP or TLS listener and no HTTP rule is involved. `examine_connection` covers that case.
    if has_l4_listener && !has_http_rule {
        return;
    }

    let mut treatments = explanations.map_with_side(|side, explanation| {
        Treatment::for_request(&query, explanation, sampling.entry.models.get(side))
    });

    // For Ingresses, a 404 from a catch-all rule and a 404 because no rule matches should not count as different.
    if treatments.old.has_ingress_rule() || treatments.new.has_ingress_rule() {
        treatments.old.ignore_not_found_rule();
        treatments.new.ignore_not_found_rule();
    }
    examine(&query, sample, treatments);
}

/// Describes the requests that a change concerns: those that both the old and the new rule match.
fn scope(entry: &Entry, treatments: &Both<Treatment<'_>>) -> String {
    let matched =
        match treatments.map(|treatment| treatment.winner.as_ref().map(|winner| winner.scope.as_str())) {
            Both { old: Some(old), new: Some(new) } if old != new => {
                format!("only requests that matched {old} and now match {new}")
            }
            Both { old, new } => new.or(old).unwrap_or("no rule").to_owned(),
        };
    match &entry.call {
        Some(call) => format!("from {} to {}: {matched}", call.client_namespace, call.service_host),
        None => matched,
    }
}

/// A sample with only a URL, as for a connection.
fn sample(entry: &Entry, url: String) -> Sample {
    let client = entry.call.as_ref().map(|call| call.client_namespace.clone());
    Sample { method: None, url, headers: Vec::new(), gateway: entry.gateway.clone(), client }
}

fn redacted(sample: Sample) -> Sample {
    let url = shown_url(&sample.url);
    Sample { url, headers: sample.headers.iter().map(|header| shown_pair(header, ": ")).collect(), ..sample }
}

/// A sample HTTP request, with the method, headers and query parameters that `fields` requires.
fn request_sample(entry: &Entry, scheme: &str, host: &str, path: &str, fields: &Fields<'_>) -> Sample {
    let RequestParts { method, headers, query } = RequestParts::from_fields(fields);
    let is_default_port = matches!((scheme, entry.port), ("http", 80) | ("https", 443));
    let port = if is_default_port { String::new() } else { format!(":{}", entry.port) };
    let separator = if query.is_empty() { "" } else { "?" };
    Sample {
        method: Some(method),
        headers: headers.iter().map(|(name, value)| format!("{name}: {value}")).collect(),
        ..sample(entry, format!("{scheme}://{host}{port}{path}{separator}{query}"))
    }
}
