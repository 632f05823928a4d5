//! The settings of SecurityPolicies that the proxies of 0.2.0 lack.

use std::sync::Arc;

use portcullis_ads::ProxySupport;
use portcullis_model::{
    ClaimHeader, Cors, Filter, FilterKind, FilterKinds, HeaderName, JwksSource, JwtAuthentication,
    JwtProvider, JwtRequirement, KeySet, ListOrWildcard, Origins, Pattern, Rule,
};

use super::{origin, rule};
use crate::older_proxies::downgrade_rule;
use crate::unsupported::failing_rule;

fn cors(origins: Origins) -> Filter {
    Filter::Cors(Cors {
        origins,
        credentials: false,
        methods: ListOrWildcard::All,
        request_headers: ListOrWildcard::All,
        exposed_headers: ListOrWildcard::All,
        max_age: None,
    })
}

fn jwt(claim: &str, path: Vec<Arc<str>>) -> Filter {
    let keys = br#"{"keys": [{"kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}"#;
    let provider = JwtProvider {
        name: "p".into(),
        issuer: None,
        audiences: Vec::new(),
        jwks: JwksSource::Local(KeySet::parse(keys).unwrap()),
        locations: Vec::new(),
        claim_headers: vec![ClaimHeader { claim: claim.into(), path, header: HeaderName::new("a").unwrap() }],
        recompute_route: false,
    };
    Filter::Jwt(Arc::new(JwtAuthentication {
        policy: origin("SecurityPolicy", 0),
        providers: vec![provider],
        requirement: JwtRequirement::Required,
    }))
}

#[test]
fn a_proxy_without_origin_regexes_and_claim_paths_is_sent_500_for_them() {
    let names: Vec<_> =
        FilterKind::VARIANTS.iter().map(|kind| format!("portcullis.dev/filter/{kind}")).collect();
    let regexes = vec![Pattern::new("https://.+").unwrap()];
    for (filter, is_refused) in [
        (cors(Origins::Globs(Vec::new())), false),
        (cors(Origins::GlobsAndRegexes { globs: Vec::new(), regexes }), true),
        (jwt("a.b", Vec::new()), false),
        (jwt("", vec!["a.b".into()]), true),
    ] {
        let rule = Rule { filters: vec![filter], ..Rule::clone(&rule(0, 0, "/")) };
        let expected = is_refused.then(|| failing_rule(rule.id.clone(), rule.matches.clone()));
        assert_eq!(downgrade_rule(&rule, ProxySupport::from_announcement(&names)), expected);
        assert_eq!(downgrade_rule(&rule, ProxySupport::with_filters(FilterKinds::ALL)), None);
    }
}
