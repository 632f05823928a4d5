//! When a cached token is used, and when it is not.

use std::time::Duration;

use portcullis_model::{
    ClaimHeader, ClusterKey, EndpointsKey, KeySet, RemoteJwks, Transport, UpstreamProtocol,
};
use portcullis_testkit::ListenerBuilder;
use portcullis_testkit::jwt::{Algorithm, SigningKey, jwks};
use portcullis_testkit::model::origin;
use serde_json::json;

use super::*;
use crate::background::BackgroundFetch;
use crate::context::{ChainScope, Services};
use crate::state::StateRegistry;

const NOW: u64 = 1_500;

struct Provider {
    config: JwtProvider,
    compiled: CompiledProvider,
}

impl Provider {
    fn new(registry: &StateRegistry, key: &SigningKey, change: impl FnOnce(&mut JwtProvider)) -> Provider {
        let mut config = JwtProvider {
            name: "idp".into(),
            issuer: Some("idp".into()),
            audiences: vec!["api".into()],
            jwks: JwksSource::Local(KeySet::parse(jwks(&[key]).as_bytes()).unwrap()),
            locations: Vec::new(),
            claim_headers: vec![ClaimHeader {
                claim: "sub".into(),
                path: Vec::new(),
                header: HeaderName::new("x-user").unwrap(),
            }],
            recompute_route: false,
        };
        change(&mut config);
        let listener = ListenerBuilder::new(origin("Gateway", "web"), "http").build();
        let scope = ChainScope { registry, listener: &listener, rule: None };
        let context = &mut CompileContext {
            scope,
            extras: &portcullis_model::RuleExtras::default(),
            services: Services::default(),
        };
        Provider { compiled: CompiledProvider::new(&config, &"shop".into(), context).unwrap(), config }
    }

    fn accept(&self, token: &str, now: u64) -> Result<Rc<AcceptedToken>, TokenError> {
        self.compiled.accept(&self.config, token.as_bytes(), now)
    }
}

/// All keys have the same `kid`.
fn key() -> SigningKey {
    SigningKey::generate(Algorithm::EdDsa, "same")
}

fn token(key: &SigningKey) -> String {
    key.sign(&json!({"iss": "idp", "aud": "api", "sub": "ann", "nbf": 1_000, "exp": 2_000}))
}

#[test]
fn a_cached_token_outlasts_a_reload_but_not_its_validity() {
    let (registry, key) = (StateRegistry::default(), key());
    let [before, after] = [(); 2].map(|()| Provider::new(&registry, &key, |_| {}));
    let cached = before.accept(&token(&key), NOW).unwrap();
    let is_cached = |now| after.accept(&token(&key), now).map(|token| Rc::ptr_eq(&token, &cached));
    let expected = [Err(TokenError::NotYetValid), Ok(true), Ok(true), Err(TokenError::Expired)];
    assert_eq!([939, 940, 2_060, 2_061].map(is_cached), expected);
}

#[test]
fn a_token_that_differs_from_a_cached_one_in_any_byte_is_rejected() {
    let key = key();
    let (provider, token) = (Provider::new(&StateRegistry::default(), &key, |_| {}), token(&key));
    provider.accept(&token, NOW).unwrap();
    for (index, original) in token.char_indices() {
        let mut changed = token.clone();
        changed.replace_range(index..=index, if original == 'A' { "Q" } else { "A" });
        assert!(provider.accept(&changed, NOW).is_err(), "changed at {index}");
        assert!(provider.accept(&token[..index], NOW).is_err(), "cut at {index}");
    }
    assert!(provider.accept(&format!("{token}A"), NOW).is_err());
}

#[test]
fn a_provider_with_other_settings_or_keys_judges_a_cached_token_itself() {
    let (registry, own, other) = (StateRegistry::default(), key(), key());
    let first = Provider::new(&registry, &own, |_| {});
    first.accept(&token(&own), NOW).unwrap();
    let outcome = |key, change: fn(&mut JwtProvider)| {
        let token = Provider::new(&registry, key, change).accept(&token(&own), NOW)?;
        let header = token.headers.clone()?[0].clone().unwrap();
        Ok(format!("{} {}", token.claims.key, str::from_utf8(header.as_bytes()).unwrap()))
    };
    assert_eq!(outcome(&other, |_| {}), Err(TokenError::WrongSignature));
    assert_eq!(outcome(&own, |it| it.issuer = Some("other".into())), Err(TokenError::UnknownIssuer));
    assert_eq!(outcome(&own, |it| it.audiences = vec!["other".into()]), Err(TokenError::WrongAudience));
    assert_eq!(outcome(&own, |it| it.name = "other".into()), Ok("other ann".to_owned()));
    assert_eq!(outcome(&own, |it| it.claim_headers[0].claim = "aud".into()), Ok("idp api".to_owned()));
}

#[test]
fn a_fetch_invalidates_cached_tokens_only_if_it_changes_the_keys() {
    let (registry, old, new) = (StateRegistry::default(), key(), key());
    let local = Provider::new(&registry, &old, |_| {});
    local.accept(&token(&old), NOW).unwrap();
    let provider = Provider::new(&registry, &old, |config| {
        let endpoints =
            EndpointsKey { origin: origin("Service", "idp"), port: 80, transport: Transport::Tcp };
        config.jwks = JwksSource::Remote(Box::new(RemoteJwks {
            cluster: ClusterKey::new(endpoints, UpstreamProtocol::Http1),
            authority: "idp.test".into(),
            target: "/keys".into(),
            timeout: Duration::from_secs(1),
            retry: None,
            cache_duration: Duration::from_secs(1),
            failed_refetch_duration: Duration::from_secs(1),
        }));
    });
    let ProviderKeys::Remote(fetch) = &provider.compiled.keys else { panic!("the keys are local") };
    assert_eq!(fetch.namespace(), "shop");
    let publish = |key| fetch.on_success(jwks(&[key]).as_bytes()).unwrap();
    assert_eq!(provider.accept(&token(&old), NOW).err(), Some(TokenError::KeysUnavailable));

    publish(&old);
    let cached = provider.accept(&token(&old), NOW).unwrap();
    publish(&old);
    assert!(Rc::ptr_eq(&provider.accept(&token(&old), NOW).unwrap(), &cached));

    publish(&new);
    let errors = [&old, &new].map(|key| provider.accept(&token(key), NOW).err());
    assert_eq!(errors, [Some(TokenError::WrongSignature), None]);
}

#[test]
fn only_a_cached_token_is_accepted_without_waiting_for_a_turn() {
    let key = key();
    let provider = Provider::new(&StateRegistry::default(), &key, |_| {});
    let is_accepted = |limit: CpuLimit| limit.run(|| provider.accept(&token(&key), NOW).is_ok());
    assert_eq!(
        [CpuLimit::Quick, CpuLimit::Full, CpuLimit::Quick].map(is_accepted),
        [None, Some(true), Some(true)]
    );
}

#[test]
fn the_claim_headers_of_a_token_share_one_limit() {
    let key = key();
    let token = key.sign(&json!({"iss": "idp", "aud": "api", "sub": "x".repeat(1024)}));
    let headers = |copies| {
        let repeat = |it: &mut JwtProvider| it.claim_headers = vec![it.claim_headers[0].clone(); copies];
        let accepted = Provider::new(&StateRegistry::default(), &key, repeat).accept(&token, NOW).unwrap();
        accepted.headers.clone().map(|values| values.len())
    };
    assert_eq!([128, 129].map(headers), [Ok(128), Err(TokenError::InvalidClaimHeader)]);
}
