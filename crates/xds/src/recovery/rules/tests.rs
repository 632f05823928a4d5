//! Whichever rules are faulty, exactly those are dropped and all others are served.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use portcullis_ads::ResourceType;
use portcullis_model::{
    Action, Age, AuthProtocol, BindAddress, Cluster, ClusterKey, EndpointsKey, ExternalAuth, Failure,
    FailureReason, Filter, Forward, HeaderMatch, HeaderName, HostPattern, Match, Model, PathMatch, Pattern,
    Port, Route, Target, Timeouts, Transport, UpstreamProtocol, ValueMatch, WeightedBackend,
};
use portcullis_testkit::ListenerBuilder;
use proptest::prelude::*;

use super::*;
use crate::routes::widened;
use crate::settings::Settings;
use crate::translate::Translator;

const RULES_PER_ROUTE: usize = 4;
/// The mock Envoy rejects any table that contains this text.
pub(in crate::recovery) const BAD: &str = "bad";

/// The kind of a test rule. The number distinguishes valid rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::recovery) enum RuleKind {
    Good(u8),
    /// Its action is rejected.
    BadAction,
    /// Its only match is rejected.
    BadMatch,
    /// Its second match is rejected.
    HalfBad,
    /// This and the next three are the expected replacements: the rule responds 500 with its matches unchanged,
    /// with its only match widened (stripped of its regular expression), or with its second match widened; or it is
    /// left out.
    Failing,
    Widened,
    HalfWidened,
    Absent,
    /// It has an ExternalAuth filter.
    Protected,
}

impl RuleKind {
    fn is_bad(self) -> bool {
        matches!(self, RuleKind::BadAction | RuleKind::BadMatch | RuleKind::HalfBad)
    }

    /// The expected replacement.
    pub(in crate::recovery) fn expected_replacement(self) -> RuleKind {
        match self {
            RuleKind::BadAction => RuleKind::Failing,
            RuleKind::HalfBad => RuleKind::HalfWidened,
            RuleKind::BadMatch => RuleKind::Widened,
            good => good,
        }
    }
}

fn origin(kind: &str, name: String) -> Origin {
    Origin { kind: kind.into(), namespace: "default".into(), name: name.into() }
}

pub(in crate::recovery) fn id(position: usize) -> RuleId {
    let route = origin("HTTPRoute", format!("route-{}", position / RULES_PER_ROUTE));
    RuleId { route, index: position % RULES_PER_ROUTE, name: None }
}

/// The cluster of the backend with this name.
fn cluster(name: &str) -> ClusterKey {
    let origin = origin("Service", name.to_owned());
    let endpoints = EndpointsKey { origin, port: 80, transport: Transport::Tcp };
    ClusterKey { endpoints, protocol: UpstreamProtocol::Http1, variant: None }
}

fn backend(kind: RuleKind) -> Option<String> {
    match kind {
        RuleKind::Good(number) => Some(format!("good-{number}")),
        RuleKind::BadAction => Some(BAD.to_owned()),
        RuleKind::BadMatch | RuleKind::HalfBad | RuleKind::Protected => Some("good".to_owned()),
        RuleKind::Failing | RuleKind::Widened | RuleKind::HalfWidened | RuleKind::Absent => None,
    }
}

fn expression(position: usize) -> String {
    format!("{BAD}-{position}-[a-z]+")
}

fn rule(position: usize, kind: RuleKind) -> Option<Arc<Rule>> {
    let path = || PathMatch::Prefix(format!("/{position}").into());
    let plain =
        || Match { path: path(), method: None, headers: Vec::new(), query: Vec::new(), cookies: Vec::new() };
    let value = || ValueMatch::Regex(Pattern::new(&expression(position)).unwrap());
    let header = || HeaderMatch { name: HeaderName::new("x-shop").unwrap(), value: value() };
    let bad = || Match { headers: vec![header()], ..plain() };
    let matches = match kind {
        RuleKind::Absent => return None,
        RuleKind::BadMatch => vec![bad()],
        RuleKind::HalfBad => vec![plain(), bad()],
        RuleKind::Widened => vec![widened(&bad())],
        RuleKind::HalfWidened => vec![plain(), widened(&bad())],
        RuleKind::Good(_) | RuleKind::BadAction | RuleKind::Failing | RuleKind::Protected => vec![plain()],
    };
    let action = match backend(kind) {
        None => {
            let reason = FailureReason::RuleInvalid;
            Action::Fail(Failure { status: 500, reason, message: "".into() })
        }
        Some(name) => {
            let key = cluster(&name);
            let origin = key.endpoints.origin.clone();
            let target = Target::Cluster(key);
            let backend = WeightedBackend {
                origin,
                port: Some(80),
                weight: 1,
                target,
                filters: Vec::new(),
                is_fallback: false,
                fallback_level: 0,
            };
            Action::Forward(Forward { backends: vec![backend] })
        }
    };
    let timeouts = Timeouts::default();
    let auth = ExternalAuth {
        origin: origin("Service", "good".to_owned()),
        port: Some(80),
        cluster: cluster("good"),
        protocol: AuthProtocol::Grpc,
        request_headers: Vec::new(),
        body_limit: 0,
        options: None,
    };
    let filters = (kind == RuleKind::Protected).then_some(Filter::Auth(auth)).into_iter().collect();
    Some(Arc::new(Rule { id: id(position), matches, filters, action, timeouts, retry: None, options: None }))
}

fn routes(kinds: &[RuleKind]) -> Vec<Arc<Route>> {
    let numbered: Vec<(usize, RuleKind)> = kinds.iter().copied().enumerate().collect();
    let route = |rules: &[(usize, RuleKind)]| {
        let origin = id(rules[0].0).route;
        let rules = rules.iter().filter_map(|(position, kind)| rule(*position, *kind)).collect();
        Arc::new(Route { origin, age: Age::UNKNOWN, hostnames: vec![HostPattern::Any], rules })
    };
    numbered.chunks(RULES_PER_ROUTE).map(route).collect()
}

/// Translates these rules into a route table.
pub(in crate::recovery) fn table(kinds: &[RuleKind]) -> Arc<Resource> {
    let gateway = origin("Gateway", "web".to_owned());
    let listener = ListenerBuilder::new(gateway, "http").routes(routes(kinds)).build();
    let mut model = Model::default();
    let address = BindAddress { ip: IpAddr::V4(Ipv4Addr::LOCALHOST), port: 80, transport: Transport::Tcp };
    model.ports.insert(address, Arc::new(Port { listeners: vec![listener].into() }));
    for key in kinds.iter().filter_map(|kind| backend(*kind)).map(|name| cluster(&name)) {
        let known = Arc::new(Cluster::new(key.clone(), None));
        Arc::make_mut(&mut model.clusters).insert(key, known);
    }
    let mut translator = Translator::new(Settings::default());
    let snapshot = translator.update(&Arc::new(model));
    Arc::clone(snapshot.of(ResourceType::Routes).next().unwrap())
}

/// A mock Envoy that rejects tables that contain [`BAD`].
#[derive(Default)]
struct MockEnvoy {
    /// Whether its error messages quote the rejected expression.
    quotes_regex: bool,
    accepted: Option<Arc<Resource>>,
    sent: usize,
}

fn contains(resource: &Resource, text: &str) -> bool {
    resource.body.value.windows(text.len()).any(|part| part == text.as_bytes())
}

impl MockEnvoy {
    fn version(&self) -> Option<&Arc<str>> {
        self.accepted.as_ref().map(|accepted| &accepted.version)
    }

    /// Its error message, if it rejects the table.
    fn rejects(&self, resource: &Resource, rule_count: usize) -> Option<String> {
        let quoted = (0..rule_count)
            .map(expression)
            .find(|text| contains(resource, text))
            .filter(|_| self.quotes_regex);
        contains(resource, BAD).then(|| format!("no: {}", quoted.unwrap_or_default()))
    }

    /// Receives variants until the search ends, and passes each accepted one to `served`.
    fn run_search(&mut self, search: &mut RuleSearch, kinds: &[RuleKind], mut served: impl FnMut(&Resource)) {
        let complete = table(kinds);
        loop {
            let variant = search.variant(&complete, self.version());
            search.take_unreported();
            if self.version() == Some(&variant.version) {
                return;
            }
            self.sent += 1;
            match self.rejects(&variant, kinds.len()) {
                Some(error_message) => {
                    assert_eq!(search.nack(&variant, &error_message), NackOutcome::Continue);
                }
                None => {
                    served(&variant);
                    self.accepted = Some(Arc::clone(&variant));
                    search.ack(&variant.version);
                }
            }
        }
    }
}

fn bad_rule_ids(kinds: &[RuleKind]) -> BTreeSet<RuleId> {
    (0..).zip(kinds).filter(|(_, kind)| kind.is_bad()).map(|(position, _)| id(position)).collect()
}

fn dropped_rule_ids(search: &RuleSearch) -> BTreeSet<RuleId> {
    search.reported.keys().cloned().collect()
}

/// The version of the table in which every bad rule has its expected replacement.
fn expected_version(kinds: &[RuleKind]) -> Arc<str> {
    let served: Vec<RuleKind> = kinds.iter().map(|kind| kind.expected_replacement()).collect();
    Arc::clone(&table(&served).version)
}

fn any_kind() -> impl Strategy<Value = RuleKind> {
    prop_oneof![
        12 => (0..3_u8).prop_map(RuleKind::Good),
        1 => Just(RuleKind::BadAction),
        1 => Just(RuleKind::BadMatch),
        1 => Just(RuleKind::HalfBad),
    ]
}

/// With forty rules the table is a match tree. The rule is found immediately, responds 500, is reported with
/// Envoy's message, stays dropped while others change, and is served again once fixed.
#[test]
fn one_edited_rule_is_dropped_alone() {
    let mut kinds = [RuleKind::Good(0); 40];
    let (mut search, mut envoy) = (RuleSearch::default(), MockEnvoy::default());
    envoy.run_search(&mut search, &kinds, |_| {});
    (kinds[7], kinds[8]) = (RuleKind::BadAction, RuleKind::Good(0));
    envoy.sent = 0;
    envoy.run_search(&mut search, &kinds, |_| {});
    assert_eq!(envoy.sent, 2, "it is the only candidate, and its first replacement is accepted");
    assert_eq!(search.take_unreported(), None);
    let reported: Vec<_> =
        search.reported.iter().map(|(id, dropped)| (id.clone(), &*dropped.message)).collect();
    assert_eq!(reported, [(id(7), "no: ")]);
    kinds[30] = RuleKind::Good(1);
    envoy.sent = 0;
    envoy.run_search(&mut search, &kinds, |_| {});
    assert_eq!(
        (envoy.sent, envoy.version()),
        (1, Some(&expected_version(&kinds))),
        "a dropped rule is not sent again"
    );
    kinds[7] = RuleKind::Good(2);
    envoy.run_search(&mut search, &kinds, |_| {});
    assert_eq!((envoy.version(), dropped_rule_ids(&search)), (Some(&table(&kinds).version), BTreeSet::new()));
}

/// All other rules are served from the second attempt on.
#[test]
fn an_error_that_quotes_an_expression_identifies_its_rule() {
    let mut kinds = [RuleKind::Good(0); 100];
    kinds[61] = RuleKind::HalfBad;
    let (mut search, mut envoy) =
        (RuleSearch::default(), MockEnvoy { quotes_regex: true, ..MockEnvoy::default() });
    let mut served = Vec::new();
    envoy.run_search(&mut search, &kinds, |variant| served.push(variant.version.to_string()));
    let without: Vec<RuleKind> =
        kinds.iter().map(|kind| if kind.is_bad() { RuleKind::Absent } else { *kind }).collect();
    assert_eq!(served, [table(&without).version.to_string(), expected_version(&kinds).to_string()]);
    assert_eq!(
        envoy.sent, 4,
        "sent: the complete table, one without the rule, one where it responds 500, and one with its match widened"
    );
}

#[test]
fn a_new_envoy_starts_without_dropped_rules_and_then_tries_them() {
    let kinds = [RuleKind::Good(0), RuleKind::BadAction, RuleKind::Good(1), RuleKind::BadMatch];
    let (mut first, mut strict) = (RuleSearch::default(), MockEnvoy::default());
    strict.run_search(&mut first, &kinds, |_| {});
    for mut envoy in [MockEnvoy::default(), MockEnvoy { quotes_regex: true, ..MockEnvoy::default() }] {
        let mut search = RuleSearch::starting_without(first.reported.clone());
        let mut served = Vec::new();
        envoy.run_search(&mut search, &kinds, |variant| served.push(Arc::clone(&variant.version)));
        assert_eq!(
            served.first(),
            Some(&expected_version(&kinds)),
            "the first table has none of the rejected rules"
        );
        assert_eq!(
            (served.last(), dropped_rule_ids(&search)),
            (Some(&expected_version(&kinds)), bad_rule_ids(&kinds))
        );
    }
    let mut search = RuleSearch::starting_without(first.reported.clone());
    let complete = table(&kinds);
    let mut accepted = None;
    loop {
        let variant = search.variant(&complete, accepted.as_ref());
        search.take_unreported();
        if accepted.as_ref() == Some(&variant.version) {
            break;
        }
        accepted = Some(Arc::clone(&variant.version));
        search.ack(&variant.version);
    }
    assert_eq!(
        (accepted.as_ref(), search.reported.len()),
        (Some(&complete.version), 0),
        "an Envoy that accepts every rule serves them all"
    );
}

/// It is neither served in its unprotected version nor left out.
#[test]
fn a_protected_candidate_responds_500_until_it_is_tested() {
    for before in [&[RuleKind::Good(0); 4][..], &[]] {
        let (mut search, mut envoy) = (RuleSearch::default(), MockEnvoy::default());
        if !before.is_empty() {
            envoy.run_search(&mut search, before, |_| {});
        }
        let kinds = [RuleKind::Good(1), RuleKind::Good(1), RuleKind::BadAction, RuleKind::Protected];
        let mut served = Vec::new();
        envoy.run_search(&mut search, &kinds, |variant| served.push(Arc::clone(&variant.version)));
        let deferred = before.get(2).copied().unwrap_or(RuleKind::Absent);
        let variants = [
            [deferred, RuleKind::Failing],
            [RuleKind::Failing, RuleKind::Failing],
            [RuleKind::Failing, RuleKind::Protected],
        ];
        let variants =
            variants.map(|[third, last]| Arc::clone(&table(&[kinds[0], kinds[1], third, last]).version));
        assert_eq!((served.first(), served.last()), (variants.first(), variants.last()));
        assert!(served.iter().all(|version| variants.contains(version)), "{served:?}");
    }
}

#[test]
fn a_fault_outside_the_rules_rejects_the_whole_table() {
    let complete = table(&[RuleKind::Good(0), RuleKind::Good(1)]);
    let mut search = RuleSearch::default();
    let mut variants = 0;
    let rejected = loop {
        let variant = search.variant(&complete, None);
        variants += 1;
        match search.nack(&variant, "no") {
            NackOutcome::Continue => {}
            NackOutcome::TableRejected(rejected) => break rejected,
        }
    };
    assert_eq!(
        (rejected.version.clone(), dropped_rule_ids(&search)),
        (complete.version.clone(), BTreeSet::new())
    );
    assert!(variants <= 8, "{variants} variants");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    /// For any sequence of edits, the final table equals one built with the replacements, and a rule that stays
    /// valid is served throughout.
    #[test]
    fn exactly_the_bad_rules_are_dropped(
        tables in prop::collection::vec(prop::collection::vec(any_kind(), 1..14), 1..5),
        quotes_regex in any::<bool>(),
    ) {
        let (mut search, mut envoy) = (RuleSearch::default(), MockEnvoy { quotes_regex, ..MockEnvoy::default() });
        let mut before: Vec<RuleKind> = Vec::new();
        for kinds in &tables {
            let stays_valid = |position: &usize| matches!((before.get(*position), kinds[*position]), (Some(RuleKind::Good(_)), RuleKind::Good(_)));
            let valid_positions: Vec<usize> = (0..kinds.len()).filter(stays_valid).collect();
            let mut missed = Vec::new();
            envoy.run_search(&mut search, kinds, |variant| {
                let is_missing = |position: &&usize| {
                    let id = id(**position);
                    !contains(variant, &format!("{}/{}/0", id.route, id.index))
                };
                missed.extend(valid_positions.iter().filter(is_missing).copied());
            });
            prop_assert_eq!(missed, Vec::<usize>::new());
            prop_assert_eq!(envoy.version(), Some(&expected_version(kinds)));
            prop_assert_eq!(dropped_rule_ids(&search), bad_rule_ids(kinds));
            before.clone_from(kinds);
        }
    }
}

/// The first rule on two listeners of one table, in the version given for each.
fn table_of_two_listeners(kinds: [RuleKind; 2]) -> Arc<Resource> {
    let listener = |(name, kind): (&str, RuleKind)| {
        let listener = ListenerBuilder::new(origin("Gateway", "web".to_owned()), name);
        listener.hostname(&format!("{name}.test")).routes(routes(&[kind])).build()
    };
    let listeners: Vec<_> = ["a", "b"].into_iter().zip(kinds).map(listener).collect();
    let mut model = Model::default();
    let address = BindAddress::tcp(Ipv4Addr::LOCALHOST.into(), 80);
    model.ports.insert(address, Arc::new(Port { listeners: listeners.into() }));
    for key in kinds.into_iter().filter_map(backend).map(|name| cluster(&name)) {
        Arc::make_mut(&mut model.clusters).insert(key.clone(), Arc::new(Cluster::new(key, None)));
    }
    let mut translator = Translator::new(Settings::default());
    Arc::clone(translator.update(&Arc::new(model)).of(ResourceType::Routes).next().unwrap())
}

#[test]
fn a_rule_that_is_faulty_on_one_listener_is_dropped_until_it_is_fixed_there() {
    use RuleKind::{BadAction, Failing, Good};
    let (mut search, mut accepted) = (RuleSearch::default(), None);
    for (kinds, expected) in [
        ([Good(0), Good(0)], [Good(0), Good(0)]),
        ([BadAction, Good(0)], [Failing, Failing]),
        ([Good(1), Good(0)], [Good(1), Good(0)]),
    ] {
        let complete = table_of_two_listeners(kinds);
        let mut variant = search.variant(&complete, accepted.as_ref());
        while contains(&variant, BAD) {
            assert_eq!(search.nack(&variant, "no"), NackOutcome::Continue);
            variant = search.variant(&complete, accepted.as_ref());
        }
        search.ack(&variant.version);
        assert_eq!(variant.version, table_of_two_listeners(expected).version, "{kinds:?}");
        accepted = Some(Arc::clone(&variant.version));
    }
}
