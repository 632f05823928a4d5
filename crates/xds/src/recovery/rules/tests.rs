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
    /// This and the next three are the expected replacements.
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
    pub(in crate::recovery) fn served(self) -> RuleKind {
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

pub(in crate::recovery) fn id(place: usize) -> RuleId {
    let route = origin("HTTPRoute", format!("route-{}", place / RULES_PER_ROUTE));
    RuleId { route, index: place % RULES_PER_ROUTE, name: None }
}

/// The cluster of the backend with this name.
fn cluster(name: &str) -> ClusterKey {
    let origin = origin("Service", name.to_owned());
    let endpoints = EndpointsKey { origin, port: 80, transport: Transport::Tcp };
    ClusterKey { endpoints, protocol: UpstreamProtocol::Http1 }
}

fn backend(kind: RuleKind) -> Option<String> {
    match kind {
        RuleKind::Good(flavour) => Some(format!("good-{flavour}")),
        RuleKind::BadAction => Some(BAD.to_owned()),
        RuleKind::BadMatch | RuleKind::HalfBad | RuleKind::Protected => Some("good".to_owned()),
        RuleKind::Failing | RuleKind::Widened | RuleKind::HalfWidened | RuleKind::Absent => None,
    }
}

fn expression(place: usize) -> String {
    format!("{BAD}-{place}-[a-z]+")
}

fn rule(place: usize, kind: RuleKind) -> Option<Arc<Rule>> {
    let path = || PathMatch::Prefix(format!("/{place}").into());
    let plain = || Match { path: path(), method: None, headers: Vec::new(), query: Vec::new() };
    let value = || ValueMatch::Regex(Pattern::new(&expression(place)).unwrap());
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
            let backend = WeightedBackend { origin, port: Some(80), weight: 1, target, filters: Vec::new() };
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
    };
    let filters = (kind == RuleKind::Protected).then_some(Filter::Auth(auth)).into_iter().collect();
    Some(Arc::new(Rule { id: id(place), matches, filters, action, timeouts, retry: None }))
}

fn routes(all: &[RuleKind]) -> Vec<Arc<Route>> {
    let numbered: Vec<(usize, RuleKind)> = all.iter().copied().enumerate().collect();
    let route = |rules: &[(usize, RuleKind)]| {
        let origin = id(rules[0].0).route;
        let rules = rules.iter().filter_map(|(place, kind)| rule(*place, *kind)).collect();
        Arc::new(Route { origin, age: Age::UNKNOWN, hostnames: vec![HostPattern::Any], rules })
    };
    numbered.chunks(RULES_PER_ROUTE).map(route).collect()
}

/// Translates these rules into a route table.
pub(in crate::recovery) fn table(all: &[RuleKind]) -> Arc<Resource> {
    let gateway = origin("Gateway", "web".to_owned());
    let listener = ListenerBuilder::new(gateway, "http").routes(routes(all)).build();
    let mut model = Model::default();
    let address = BindAddress { ip: IpAddr::V4(Ipv4Addr::LOCALHOST), port: 80, transport: Transport::Tcp };
    model.ports.insert(address, Arc::new(Port { listeners: vec![listener].into() }));
    for key in all.iter().filter_map(|kind| backend(*kind)).map(|name| cluster(&name)) {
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
    quotes: bool,
    has: Option<Arc<Resource>>,
    sent: usize,
}

fn contains(resource: &Resource, text: &str) -> bool {
    resource.body.value.windows(text.len()).any(|part| part == text.as_bytes())
}

impl MockEnvoy {
    fn version(&self) -> Option<&Arc<str>> {
        self.has.as_ref().map(|has| &has.version)
    }

    /// Its error message, if it rejects the table.
    fn rejects(&self, resource: &Resource, rules: usize) -> Option<String> {
        let quoted = (0..rules).map(expression).find(|text| contains(resource, text)).filter(|_| self.quotes);
        contains(resource, BAD).then(|| format!("no: {}", quoted.unwrap_or_default()))
    }

    /// Receives variants until the search ends, and passes each accepted one to `served`.
    fn settle(&mut self, rules: &mut RuleSearch, all: &[RuleKind], mut served: impl FnMut(&Resource)) {
        let complete = table(all);
        loop {
            let variant = rules.variant(&complete, self.version());
            rules.unreported();
            if self.version() == Some(&variant.version) {
                return;
            }
            self.sent += 1;
            match self.rejects(&variant, all.len()) {
                Some(error_message) => {
                    assert_eq!(rules.nack(&variant, &error_message), NackOutcome::Continue);
                }
                None => {
                    served(&variant);
                    self.has = Some(Arc::clone(&variant));
                    rules.ack(&variant.version);
                }
            }
        }
    }
}

fn bad(all: &[RuleKind]) -> BTreeSet<RuleId> {
    (0..).zip(all).filter(|(_, kind)| kind.is_bad()).map(|(place, _)| id(place)).collect()
}

fn dropped(rules: &RuleSearch) -> BTreeSet<RuleId> {
    rules.reported.keys().cloned().collect()
}

fn expected(all: &[RuleKind]) -> Arc<str> {
    let served: Vec<RuleKind> = all.iter().map(|kind| kind.served()).collect();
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
    let mut all = [RuleKind::Good(0); 40];
    let (mut rules, mut envoy) = (RuleSearch::default(), MockEnvoy::default());
    envoy.settle(&mut rules, &all, |_| {});
    (all[7], all[8]) = (RuleKind::BadAction, RuleKind::Good(0));
    envoy.sent = 0;
    envoy.settle(&mut rules, &all, |_| {});
    assert_eq!(envoy.sent, 2, "it is the only candidate, and its first replacement is accepted");
    assert_eq!(rules.unreported(), None);
    let reported: Vec<_> =
        rules.reported.iter().map(|(id, dropped)| (id.clone(), &*dropped.message)).collect();
    assert_eq!(reported, [(id(7), "no: ")]);
    all[30] = RuleKind::Good(1);
    envoy.sent = 0;
    envoy.settle(&mut rules, &all, |_| {});
    assert_eq!((envoy.sent, envoy.version()), (1, Some(&expected(&all))), "a dropped rule is not sent again");
    all[7] = RuleKind::Good(2);
    envoy.settle(&mut rules, &all, |_| {});
    assert_eq!((envoy.version(), dropped(&rules)), (Some(&table(&all).version), BTreeSet::new()));
}

/// All other rules are served from the second attempt on.
#[test]
fn an_error_that_quotes_an_expression_identifies_its_rule() {
    let mut all = [RuleKind::Good(0); 100];
    all[61] = RuleKind::HalfBad;
    let (mut rules, mut envoy) = (RuleSearch::default(), MockEnvoy { quotes: true, ..MockEnvoy::default() });
    let mut served = Vec::new();
    envoy.settle(&mut rules, &all, |variant| served.push(variant.version.to_string()));
    let without: Vec<RuleKind> =
        all.iter().map(|kind| if kind.is_bad() { RuleKind::Absent } else { *kind }).collect();
    assert_eq!(served, [table(&without).version.to_string(), expected(&all).to_string()]);
    assert_eq!(
        envoy.sent, 4,
        "the whole, without the rule, failing it, and failing it with the expression widened"
    );
}

#[test]
fn a_new_envoy_starts_without_dropped_rules_and_then_tries_them() {
    let all = [RuleKind::Good(0), RuleKind::BadAction, RuleKind::Good(1), RuleKind::BadMatch];
    let (mut first, mut strict) = (RuleSearch::default(), MockEnvoy::default());
    strict.settle(&mut first, &all, |_| {});
    for mut envoy in [MockEnvoy::default(), MockEnvoy { quotes: true, ..MockEnvoy::default() }] {
        let mut rules = RuleSearch::starting_without(first.reported.clone());
        let mut served = Vec::new();
        envoy.settle(&mut rules, &all, |variant| served.push(Arc::clone(&variant.version)));
        assert_eq!(served.first(), Some(&expected(&all)), "the first table has none of the rejected rules");
        assert_eq!((served.last(), dropped(&rules)), (Some(&expected(&all)), bad(&all)));
    }
    let mut rules = RuleSearch::starting_without(first.reported.clone());
    let complete = table(&all);
    let mut has = None;
    loop {
        let variant = rules.variant(&complete, has.as_ref());
        rules.unreported();
        if has.as_ref() == Some(&variant.version) {
            break;
        }
        has = Some(Arc::clone(&variant.version));
        rules.ack(&variant.version);
    }
    assert_eq!(
        (has.as_ref(), rules.reported.len()),
        (Some(&complete.version), 0),
        "an Envoy that accepts every rule serves them all"
    );
}

/// It is neither served in its unprotected version nor left out.
#[test]
fn a_protected_candidate_responds_500_until_it_is_tested() {
    for before in [&[RuleKind::Good(0); 4][..], &[]] {
        let (mut rules, mut envoy) = (RuleSearch::default(), MockEnvoy::default());
        if !before.is_empty() {
            envoy.settle(&mut rules, before, |_| {});
        }
        let all = [RuleKind::Good(1), RuleKind::Good(1), RuleKind::BadAction, RuleKind::Protected];
        let mut served = Vec::new();
        envoy.settle(&mut rules, &all, |variant| served.push(Arc::clone(&variant.version)));
        let waiting = before.get(2).copied().unwrap_or(RuleKind::Absent);
        let forms = [
            [waiting, RuleKind::Failing],
            [RuleKind::Failing, RuleKind::Failing],
            [RuleKind::Failing, RuleKind::Protected],
        ];
        let forms = forms.map(|[third, last]| Arc::clone(&table(&[all[0], all[1], third, last]).version));
        assert_eq!((served.first(), served.last()), (forms.first(), forms.last()));
        assert!(served.iter().all(|version| forms.contains(version)), "{served:?}");
    }
}

#[test]
fn a_fault_outside_the_rules_rejects_the_whole_table() {
    let complete = table(&[RuleKind::Good(0), RuleKind::Good(1)]);
    let mut rules = RuleSearch::default();
    let mut forms = 0;
    let rejected = loop {
        let variant = rules.variant(&complete, None);
        forms += 1;
        match rules.nack(&variant, "no") {
            NackOutcome::Continue => {}
            NackOutcome::TableRejected(rejected) => break rejected,
        }
    };
    assert_eq!((rejected.version.clone(), dropped(&rules)), (complete.version.clone(), BTreeSet::new()));
    assert!(forms <= 8, "{forms} forms");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    /// For any sequence of edits, the final table equals one built with the replacements, and a rule that stays
    /// valid is served throughout.
    #[test]
    fn exactly_the_bad_rules_are_dropped(
        tables in prop::collection::vec(prop::collection::vec(any_kind(), 1..14), 1..5),
        quotes in any::<bool>(),
    ) {
        let (mut rules, mut envoy) = (RuleSearch::default(), MockEnvoy { quotes, ..MockEnvoy::default() });
        let mut before: Vec<RuleKind> = Vec::new();
        for all in &tables {
            let stays = |place: &usize| matches!((before.get(*place), all[*place]), (Some(RuleKind::Good(_)), RuleKind::Good(_)));
            let staying: Vec<usize> = (0..all.len()).filter(stays).collect();
            let mut missed = Vec::new();
            envoy.settle(&mut rules, all, |variant| {
                let name = |place: &&usize| {
                    let id = id(**place);
                    !contains(variant, &format!("{}/{}/0", id.route, id.index))
                };
                missed.extend(staying.iter().filter(name).copied());
            });
            prop_assert_eq!(missed, Vec::<usize>::new());
            prop_assert_eq!(envoy.version(), Some(&expected(all)));
            prop_assert_eq!(dropped(&rules), bad(all));
            before.clone_from(all);
        }
    }
}
