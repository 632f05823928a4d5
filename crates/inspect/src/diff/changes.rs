//! Traces samples through both configurations, and groups the differences.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_model::Origin;

use super::effect::{
    BACKEND_TLS, DENIAL, DENIAL_BY_DEFAULT, Effect, Fact, HiddenSetting, Reference, ResolvedSettings, Winner,
    hidden_differences,
};
use super::entries::Entry;
use super::renames::changed_facts;
use super::weakening::Weakenings;
use super::{
    Both, Change, ChangeKind, Configuration, Diff, Difference, Requests, Sample, Side, Source, Statement,
};
use crate::samples::{self, Field, Fields, HostItems, HostSamples, Matches};
use crate::trace::{AUTHORIZATION, ConnectionQuery, Detail, Explainer, RequestQuery};

/// The most samples of one comparison. Further changed rules are reported as undecided.
const MAX_SAMPLES: usize = 1_000_000;

/// What makes the samples of an entry the same change: the scheme, the two rules, and the aspects that differ.
type ChangeKey = (&'static str, Option<Winner>, Option<Winner>, ChangeKind, BTreeSet<&'static str>);

pub(super) struct Collector<'c> {
    configurations: Both<&'c Configuration>,
    changes: BTreeMap<Difference, Vec<Requests>>,
    undecided: BTreeSet<Source>,
    /// Of the current entry.
    seen: BTreeSet<ChangeKey>,
    /// If the current entry is a Service's: what the scopes begin with, and on which sides calls are not intercepted.
    call: Option<(String, Both<bool>)>,
    samples: usize,
    weakenings: Weakenings,
}

impl<'c> Collector<'c> {
    pub(super) fn new(configurations: Both<&'c Configuration>) -> Self {
        Collector {
            configurations,
            changes: BTreeMap::new(),
            undecided: BTreeSet::new(),
            seen: BTreeSet::new(),
            call: None,
            samples: 0,
            weakenings: Weakenings::default(),
        }
    }

    pub(super) fn finish(self) -> Diff {
        let changes = self.changes.into_iter().map(|(difference, requests)| Change { difference, requests });
        Diff { changes: changes.collect(), may_change: self.undecided.into_iter().collect() }
    }

    pub(super) fn examine(&mut self, entry: &Entry, matches: &Matches<'_>) {
        self.seen.clear();
        let is_direct = entry.models.map(|model| model.ports.is_empty());
        self.call =
            entry.call.as_ref().map(|(host, client)| (format!("from {client} to {host}: "), is_direct));
        let explainers = entry.models.map(Explainer::new);
        let (http, l4): (Vec<&'static str>, Vec<_>) =
            matches.schemes.iter().partition(|scheme| scheme.starts_with("http"));
        for (pattern, own) in &matches.by_host {
            let host =
                entry.call.as_ref().map_or_else(|| samples::host(pattern, matches), |(host, _)| host.clone());
            let mut samples = HostSamples::new(pattern, own, matches);
            let paths = samples.paths();
            for scheme in l4.iter().filter(|_| !paths.is_empty()) {
                self.connection(entry, scheme, &host);
            }
            for path in &paths {
                if self.samples >= MAX_SAMPLES {
                    samples.undecided.extend(
                        matches.by_host.values().flat_map(HostItems::iter).filter(|it| it.has_changed),
                    );
                    break;
                }
                for (fields, scheme) in
                    samples.fields(path).iter().flat_map(|fields| http.iter().map(move |it| (fields, it)))
                {
                    self.request(&explainers, scheme, request_sample(entry, scheme, (&host, path), fields));
                }
            }
            for item in samples.undecided {
                let (object, rule) = item.matched.map_or((&item.listener.id.owner, None), |(rule, _)| {
                    (&rule.id.route, Some(rule.id.index))
                });
                self.undecided.insert(self.configurations.get(item.side).source(item.side, object, rule));
            }
            if self.samples >= MAX_SAMPLES && !paths.is_empty() {
                return;
            }
        }
    }

    fn request(&mut self, explainers: &Both<Explainer>, scheme: &'static str, sample: Sample) {
        let Ok(query) =
            RequestQuery::new(sample.method.as_deref().unwrap_or_default(), &sample.url, &sample.headers)
        else {
            return;
        };
        let explanations =
            explainers.map(|explainer| (explainer.explain_in(&query, Detail::Outcome), explainer.model()));
        // Unless the other side has an HTTP rule, the sample of the connection shows the change.
        let sides = [&explanations.old.0, &explanations.new.0];
        if sides.iter().any(|side| side.has_l4_listener()) && !sides.iter().any(|side| side.has_http_rule()) {
            return;
        }
        let resolved = ResolvedSettings::of(sides);
        self.compare(
            scheme,
            sample,
            explanations.map(|(explanation, model)| Effect::of_request(explanation, model, resolved)),
        );
    }

    fn connection(&mut self, entry: &Entry, scheme: &'static str, host: &str) {
        let sample = sample(entry, format!("{scheme}://{host}:{}", entry.port));
        if let Some(Ok(query)) = ConnectionQuery::parse(&sample.url) {
            self.compare(scheme, sample, entry.models.map(|model| Effect::of_connection(&query, model)));
        }
    }

    fn compare(&mut self, scheme: &'static str, sample: Sample, mut effects: Both<Effect>) {
        self.samples += 1;
        let is_for_cluster = self.configurations.sides().iter().any(|(_, it)| it.is_for_cluster());
        identify_certificate_by_secret(&mut effects.old, self.configurations.old, is_for_cluster);
        identify_certificate_by_secret(&mut effects.new, self.configurations.new, is_for_cluster);
        let (prefix, is_direct) = self.call.clone().unwrap_or_default();
        for (effect, _) in [(&mut effects.old, is_direct.old), (&mut effects.new, is_direct.new)]
            .into_iter()
            .filter(|(_, it)| *it)
        {
            effect.facts.insert(Fact { aspect: "result", value: "not intercepted".to_owned() });
        }
        let Some(difference) = self.difference(&effects) else { return };
        let aspects =
            difference.old.iter().chain(&difference.new).map(|statement| statement.aspect).collect();
        let Both { old, new } = effects.map(|effect| effect.winner.clone());
        let scope = prefix + &scope(&effects);
        if self.seen.insert((scheme, old, new, difference.kind, aspects)) {
            let sources = self.sources(&effects, &difference);
            self.changes.entry(difference).or_default().push(Requests { scope, sample, sources });
        }
    }

    fn difference(&mut self, effects: &Both<Effect>) -> Option<Difference> {
        let Both { old, new } = effects;
        let statement = |Fact { aspect, value }: &Fact| Statement { aspect, value: value.clone() };
        let Both { old: mut removed, new: mut added } = changed_facts(effects, self.configurations)
            .map(|facts| Vec::from_iter(facts.iter().copied().map(statement)));
        // For a request that is served on one side only, these would bury the rest.
        for (statements, other) in [(&mut removed, new), (&mut added, old)] {
            statements
                .retain(|it| !other.facts.is_empty() || !matches!(it.aspect, "listener" | "TLS option"));
        }
        added.extend(self.hidden_statements(effects));
        let is_exposed = new.is_allowed || new.lacks_backend;
        let is_lost = |protection: &&str| match *protection {
            DENIAL => new.is_allowed && new.protections.is_empty(),
            BACKEND_TLS => new.is_allowed,
            _ => is_exposed,
        };
        let lost: Vec<&'static str> =
            old.protections.difference(&new.protections).copied().filter(is_lost).collect();
        let is_news =
            |kind: &&str| is_exposed && !(*kind == AUTHORIZATION && lost.contains(&DENIAL_BY_DEFAULT));
        let weakened: Vec<&'static str> = self.weakenings.of(effects).into_iter().filter(is_news).collect();
        let kind = match () {
            () if !lost.is_empty() || !weakened.is_empty() => ChangeKind::LostProtection,
            () if removed.is_empty() && added.is_empty() => return None,
            () if new.facts.is_empty() => ChangeKind::Removed,
            () if old.facts.is_empty() => ChangeKind::Added,
            () => ChangeKind::Changed,
        };
        Some(Difference {
            kind,
            lost_protections: lost,
            weakened_protections: weakened,
            old: removed,
            new: added,
        })
    }

    /// What differs in the settings that facts leave out.
    fn hidden_statements(&self, effects: &Both<Effect>) -> Vec<Statement> {
        let Some((old, new)) = effects.old.rule.as_ref().zip(effects.new.rule.as_ref()) else {
            return Vec::new();
        };
        let has_real_secrets = self.configurations.old.is_cluster() == self.configurations.new.is_cluster();
        let assumed = |side: Side| -> BTreeSet<String> {
            let named = effects.get(side).anonymized.values().flat_map(|fact| &fact.references);
            let assumed = named.filter(|it| self.configurations.get(side).is_assumed(&it.object));
            assumed.map(|it| it.object.to_string()).collect()
        };
        let statement = |HiddenSetting { name, is_in_secret }| {
            // A placeholder differs from any real Secret, which says nothing about the one that it stands for.
            let unknown =
                if is_in_secret { &assumed(Side::Old) ^ &assumed(Side::New) } else { BTreeSet::new() };
            if unknown.is_empty() {
                return Statement { aspect: "changed", value: name.to_owned() };
            }
            let secrets = Vec::from_iter(unknown).join(", ");
            Statement {
                aspect: "may change",
                value: format!("{name}, since the content of {secrets} is unknown"),
            }
        };
        hidden_differences(old, new, has_real_secrets).into_iter().map(statement).collect()
    }

    /// The rule on each side that has one, and the authors of what differs.
    fn sources(&self, effects: &Both<Effect>, difference: &Difference) -> Vec<Source> {
        let mut sources = Vec::new();
        for (side, effect) in effects.sides() {
            let (configuration, other) = (self.configurations.get(side), effects.get(side.other()));
            let is_same_rule = |winner: &&Winner| {
                other.winner.as_ref().is_some_and(|it| (&it.route, it.rule) == (&winner.route, winner.rule))
            };
            let winner = effect.winner.as_ref().filter(|winner| side == Side::New || !is_same_rule(winner));
            sources.extend(winner.map(|winner| configuration.source(side, &winner.route, Some(winner.rule))));
            let statements = if side == Side::Old { &difference.old } else { &difference.new };
            let differs =
                |fact: &Fact| statements.iter().any(|it| it.aspect == fact.aspect && it.value == fact.value);
            let authors = effect
                .authors
                .iter()
                .filter(|(fact, _)| differs(fact) && difference.kind != ChangeKind::Removed);
            let authors: BTreeSet<&Origin> = authors.map(|(_, author)| author).collect();
            sources.extend(authors.into_iter().map(|author| configuration.source(side, author, None)));
        }
        sources.extend(self.edited_endpoints(effects));
        sources
    }

    /// The EndpointSlices and Backends behind a backend whose fact has changed, if they are edited.
    fn edited_endpoints(&self, Both { old, new }: &Both<Effect>) -> BTreeSet<Source> {
        let changed =
            new.anonymized.iter().filter(|(fact, _)| fact.aspect == "backend" && !old.facts.contains(fact));
        let backends = changed.flat_map(|(_, fact)| &fact.references);
        let is_kept =
            |backend: &&Reference| old.anonymized.values().any(|fact| fact.references.contains(backend));
        let Both { old, new } = self.configurations;
        let edited =
            backends.filter(is_kept).flat_map(|backend| new.endpoints_edited_since(old, &backend.object));
        edited.map(|object| new.source(Side::New, &object, None)).collect()
    }
}

/// In a cluster something else issues and renews certificates, and the names and expiry of a placeholder mean nothing.
fn identify_certificate_by_secret(effect: &mut Effect, configuration: &Configuration, is_for_cluster: bool) {
    for (fact, secret) in effect.authors.iter_mut().filter(|(fact, _)| fact.aspect == "certificate") {
        let value = match () {
            () if is_for_cluster => secret.to_string(),
            () if configuration.is_assumed(secret) => format!("{secret}, whose content is unknown"),
            () => continue,
        };
        effect.facts.remove(fact);
        fact.value = value;
        effect.facts.insert(fact.clone());
    }
}

/// What both rules match.
fn scope(effects: &Both<Effect>) -> String {
    match effects.map(|effect| effect.winner.as_ref().map(|winner| winner.scope.as_str())) {
        Both { old: Some(old), new: Some(new) } if old != new => {
            format!("only requests that matched {old} and now match {new}")
        }
        Both { old, new } => new.or(old).unwrap_or("no rule").to_owned(),
    }
}

fn sample(entry: &Entry, url: String) -> Sample {
    let client = entry.call.as_ref().map(|(_, client)| client.clone());
    Sample { method: None, url, headers: Vec::new(), gateway: entry.gateway.clone(), client }
}

fn request_sample(entry: &Entry, scheme: &str, (host, path): (&str, &str), fields: &Fields<'_>) -> Sample {
    let (mut method, mut headers, mut cookies) = (None, Vec::new(), Vec::new());
    let mut query = form_urlencoded::Serializer::new(String::new());
    for (field, value) in fields {
        match field {
            Field::Method => method = Some(value.clone()),
            Field::Header(name) => headers.push(format!("{name}: {value}")),
            Field::Query(name) => drop(query.append_pair(name, value)),
            Field::Cookie(name) => cookies.push(format!("{name}={value}")),
        }
    }
    headers.extend((!cookies.is_empty()).then(|| format!("cookie: {}", cookies.join("; "))));
    let port = if matches!((scheme, entry.port), ("http", 80) | ("https", 443)) {
        String::new()
    } else {
        format!(":{}", entry.port)
    };
    let query = query.finish().replace('+', "%20");
    let separator = if query.is_empty() { "" } else { "?" };
    Sample { method, headers, ..sample(entry, format!("{scheme}://{host}{port}{path}{separator}{query}")) }
}
