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
pub(in crate::recovery) enum Like {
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

impl Like {
    fn is_bad(self) -> bool {
        matches!(self, Like::BadAction | Like::BadMatch | Like::HalfBad)
    }

    /// The expected replacement.
    pub(in crate::recovery) fn served(self) -> Like {
        match self {
            Like::BadAction => Like::Failing,
            Like::HalfBad => Like::HalfWidened,
            Like::BadMatch => Like::Widened,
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

fn backend(like: Like) -> Option<String> {
    match like {
        Like::Good(flavour) => Some(format!("good-{flavour}")),
        Like::BadAction => Some(BAD.to_owned()),
        Like::BadMatch | Like::HalfBad | Like::Protected => Some("good".to_owned()),
        Like::Failing | Like::Widened | Like::HalfWidened | Like::Absent => None,
    }
}

fn expression(place: usize) -> String {
    format!("{BAD}-{place}-[a-z]+")
}

fn rule(place: usize, like: Like) -> Option<Arc<Rule>> {
    let path = || PathMatch::Prefix(format!("/{place}").into());
    let plain = || Match { path: path(), method: None, headers: Vec::new(), query: Vec::new() };
    let value = || ValueMatch::Regex(Pattern::new(&expression(place)).unwrap());
    let header = || HeaderMatch { name: HeaderName::new("x-shop").unwrap(), value: value() };
    let bad = || Match { headers: vec![header()], ..plain() };
    let matches = match like {
        Like::Absent => return None,
        Like::BadMatch => vec![bad()],
        Like::HalfBad => vec![plain(), bad()],
        Like::Widened => vec![widened(&bad())],
        Like::HalfWidened => vec![plain(), widened(&bad())],
        Like::Good(_) | Like::BadAction | Like::Failing | Like::Protected => vec![plain()],
    };
    let action = match backend(like) {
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
    let filters = (like == Like::Protected).then_some(Filter::Auth(auth)).into_iter().collect();
    Some(Arc::new(Rule { id: id(place), matches, filters, action, timeouts, retry: None }))
}

fn routes(all: &[Like]) -> Vec<Arc<Route>> {
    let numbered: Vec<(usize, Like)> = all.iter().copied().enumerate().collect();
    let route = |rules: &[(usize, Like)]| {
        let origin = id(rules[0].0).route;
        let rules = rules.iter().filter_map(|(place, like)| rule(*place, *like)).collect();
        Arc::new(Route { origin, age: Age::UNKNOWN, hostnames: vec![HostPattern::Any], rules })
    };
    numbered.chunks(RULES_PER_ROUTE).map(route).collect()
}

/// Translates these rules into a route table.
pub(in crate::recovery) fn table(all: &[Like]) -> Arc<Resource> {
    let gateway = origin("Gateway", "web".to_owned());
    let listener = ListenerBuilder::new(gateway, "http").routes(routes(all)).build();
    let mut model = Model::default();
    let address = BindAddress { ip: IpAddr::V4(Ipv4Addr::LOCALHOST), port: 80, transport: Transport::Tcp };
    model.ports.insert(address, Arc::new(Port { listeners: vec![listener].into() }));
    for key in all.iter().filter_map(|like| backend(*like)).map(|name| cluster(&name)) {
        let known = Arc::new(Cluster::new(key.clone(), None));
        Arc::make_mut(&mut model.clusters).insert(key, known);
    }
    let mut translator = Translator::new(Settings::default());
    let snapshot = translator.update(&Arc::new(model));
    Arc::clone(snapshot.of(ResourceType::Routes).next().unwrap())
}

/// A mock Envoy that rejects tables that contain [`BAD`].
#[derive(Default)]
struct Judge {
    /// Whether its error messages quote the rejected expression.
    quotes: bool,
    has: Option<Arc<Resource>>,
    asked: usize,
}

fn contains(resource: &Resource, text: &str) -> bool {
    resource.body.value.windows(text.len()).any(|part| part == text.as_bytes())
}

impl Judge {
    fn version(&self) -> Option<&Arc<str>> {
        self.has.as_ref().map(|has| &has.version)
    }

    /// Its error message, if it rejects the table.
    fn refuses(&self, resource: &Resource, rules: usize) -> Option<String> {
        let quoted = (0..rules).map(expression).find(|text| contains(resource, text)).filter(|_| self.quotes);
        contains(resource, BAD).then(|| format!("no: {}", quoted.unwrap_or_default()))
    }

    /// Receives variants until the search ends, and passes each accepted one to `served`.
    fn settle(&mut self, rules: &mut Rules, all: &[Like], mut served: impl FnMut(&Resource)) {
        let whole = table(all);
        loop {
            let form = rules.variant(&whole, self.version());
            rules.news();
            if self.version() == Some(&form.version) {
                return;
            }
            self.asked += 1;
            match self.refuses(&form, all.len()) {
                Some(words) => assert_eq!(rules.nack(&form, &words), NackOutcome::Continue),
                None => {
                    served(&form);
                    self.has = Some(Arc::clone(&form));
                    rules.ack(&form.version);
                }
            }
        }
    }
}

fn bad(all: &[Like]) -> BTreeSet<RuleId> {
    (0..).zip(all).filter(|(_, like)| like.is_bad()).map(|(place, _)| id(place)).collect()
}

fn dropped(rules: &Rules) -> BTreeSet<RuleId> {
    rules.told.keys().cloned().collect()
}

fn expected(all: &[Like]) -> Arc<str> {
    let served: Vec<Like> = all.iter().map(|like| like.served()).collect();
    Arc::clone(&table(&served).version)
}

fn any_like() -> impl Strategy<Value = Like> {
    prop_oneof![
        12 => (0..3_u8).prop_map(Like::Good),
        1 => Just(Like::BadAction),
        1 => Just(Like::BadMatch),
        1 => Just(Like::HalfBad),
    ]
}

/// With forty rules the table is a match tree. The rule is found immediately, responds 500, is reported with
/// Envoy's message, stays dropped while others change, and is served again once fixed.
#[test]
fn one_edited_rule_is_dropped_alone() {
    let mut all = [Like::Good(0); 40];
    let (mut rules, mut envoy) = (Rules::default(), Judge::default());
    envoy.settle(&mut rules, &all, |_| {});
    (all[7], all[8]) = (Like::BadAction, Like::Good(0));
    envoy.asked = 0;
    envoy.settle(&mut rules, &all, |_| {});
    assert_eq!(envoy.asked, 2, "it is the only suspect, and fails in its place");
    assert_eq!(rules.news(), None);
    let told: Vec<_> = rules.told.iter().map(|(id, dropped)| (id.clone(), &*dropped.message)).collect();
    assert_eq!(told, [(id(7), "no: ")]);
    all[30] = Like::Good(1);
    envoy.asked = 0;
    envoy.settle(&mut rules, &all, |_| {});
    assert_eq!(
        (envoy.asked, envoy.version()),
        (1, Some(&expected(&all))),
        "what is dropped is not asked again"
    );
    all[7] = Like::Good(2);
    envoy.settle(&mut rules, &all, |_| {});
    assert_eq!((envoy.version(), dropped(&rules)), (Some(&table(&all).version), BTreeSet::new()));
}

/// All other rules are served from the second attempt on.
#[test]
fn an_error_that_quotes_an_expression_identifies_its_rule() {
    let mut all = [Like::Good(0); 100];
    all[61] = Like::HalfBad;
    let (mut rules, mut envoy) = (Rules::default(), Judge { quotes: true, ..Judge::default() });
    let mut served = Vec::new();
    envoy.settle(&mut rules, &all, |form| served.push(form.version.to_string()));
    let without: Vec<Like> =
        all.iter().map(|like| if like.is_bad() { Like::Absent } else { *like }).collect();
    assert_eq!(served, [table(&without).version.to_string(), expected(&all).to_string()]);
    assert_eq!(
        envoy.asked, 4,
        "the whole, without the rule, failing it, and failing it with the expression widened"
    );
}

#[test]
fn a_new_envoy_starts_without_dropped_rules_and_then_tries_them() {
    let all = [Like::Good(0), Like::BadAction, Like::Good(1), Like::BadMatch];
    let (mut first, mut strict) = (Rules::default(), Judge::default());
    strict.settle(&mut first, &all, |_| {});
    for mut envoy in [Judge::default(), Judge { quotes: true, ..Judge::default() }] {
        let mut rules = Rules::doubting(first.told.clone());
        let mut served = Vec::new();
        envoy.settle(&mut rules, &all, |form| served.push(Arc::clone(&form.version)));
        assert_eq!(served.first(), Some(&expected(&all)), "what is refused is not the first that it gets");
        assert_eq!((served.last(), dropped(&rules)), (Some(&expected(&all)), bad(&all)));
    }
    let mut rules = Rules::doubting(first.told.clone());
    let whole = table(&all);
    let mut has = None;
    loop {
        let form = rules.variant(&whole, has.as_ref());
        rules.news();
        if has.as_ref() == Some(&form.version) {
            break;
        }
        has = Some(Arc::clone(&form.version));
        rules.ack(&form.version);
    }
    assert_eq!(
        (has.as_ref(), rules.told.len()),
        (Some(&whole.version), 0),
        "an Envoy that takes all serves all"
    );
}

/// It is neither served in its unprotected version nor left out.
#[test]
fn a_protected_candidate_responds_500_until_it_is_tested() {
    for before in [&[Like::Good(0); 4][..], &[]] {
        let (mut rules, mut envoy) = (Rules::default(), Judge::default());
        if !before.is_empty() {
            envoy.settle(&mut rules, before, |_| {});
        }
        let all = [Like::Good(1), Like::Good(1), Like::BadAction, Like::Protected];
        let mut served = Vec::new();
        envoy.settle(&mut rules, &all, |form| served.push(Arc::clone(&form.version)));
        let waiting = before.get(2).copied().unwrap_or(Like::Absent);
        let forms =
            [[waiting, Like::Failing], [Like::Failing, Like::Failing], [Like::Failing, Like::Protected]];
        let forms = forms.map(|[third, last]| Arc::clone(&table(&[all[0], all[1], third, last]).version));
        assert_eq!((served.first(), served.last()), (forms.first(), forms.last()));
        assert!(served.iter().all(|version| forms.contains(version)), "{served:?}");
    }
}

#[test]
fn a_fault_outside_the_rules_rejects_the_whole_table() {
    let whole = table(&[Like::Good(0), Like::Good(1)]);
    let mut rules = Rules::default();
    let mut forms = 0;
    let refused = loop {
        let form = rules.variant(&whole, None);
        forms += 1;
        match rules.nack(&form, "no") {
            NackOutcome::Continue => {}
            NackOutcome::TableRejected(refused) => break refused,
        }
    };
    assert_eq!((refused.version.clone(), dropped(&rules)), (whole.version.clone(), BTreeSet::new()));
    assert!(forms <= 8, "{forms} forms");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    /// For any sequence of edits, the final table equals one built with the replacements, and a rule that stays
    /// valid is served throughout.
    #[test]
    fn exactly_the_bad_rules_are_dropped(
        tables in prop::collection::vec(prop::collection::vec(any_like(), 1..14), 1..5),
        quotes in any::<bool>(),
    ) {
        let (mut rules, mut envoy) = (Rules::default(), Judge { quotes, ..Judge::default() });
        let mut before: Vec<Like> = Vec::new();
        for all in &tables {
            let stays = |place: &usize| matches!((before.get(*place), all[*place]), (Some(Like::Good(_)), Like::Good(_)));
            let staying: Vec<usize> = (0..all.len()).filter(stays).collect();
            let mut missed = Vec::new();
            envoy.settle(&mut rules, all, |form| {
                let name = |place: &&usize| {
                    let id = id(**place);
                    !contains(form, &format!("{}/{}/0", id.route, id.index))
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
