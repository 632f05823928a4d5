//! The filters that admit requests without a service. All requests here are admitted.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use portcullis_model::{
    ApiKey, ApiKeyAuthentication, ApiKeySource, AuthorizationAction, AuthorizationRule, AuthorizationRules,
    BasicAuthUser, BasicAuthentication, ClaimHeader, ClientCertificateCheck, ClientConcurrencyLimit,
    ClientMode, ClientRateLimit, ClientSelector, CsrfProtection, Filter, GeoIpDatabases, JwksSource,
    JwtAuthentication, JwtProvider, JwtRequirement, KeySet, LocalRateLimit, PasswordHash, RateLimitRule,
    RateLimitUnit, SamplingFraction, SecretText, TokenLocation, ValueSelector,
};
use portcullis_testkit::jwt::{SigningKey, jwks};
use serde_json::json;
use sha1::{Digest, Sha1};

use super::{both_heads, filtered, header_name};
use crate::case::{Case, FEW_REQUESTS, HOST};
use crate::support::model::origin;

/// More than any case sends.
const REQUEST_LIMIT: u32 = 10_000;

pub(super) fn csrf() -> Case {
    let protection = CsrfProtection { additional_origins: Vec::new(), shadow_share: SamplingFraction::NONE };
    filtered(Filter::Csrf(Arc::new(protection))).header("origin", &format!("http://{HOST}"))
}

pub(super) fn api_key_auth() -> Case {
    let authentication = ApiKeyAuthentication {
        secrets: vec![origin("Secret", "keys")],
        keys: vec![ApiKey { client: "client".into(), key: SecretText::new("key") }],
        sources: vec![ApiKeySource::Header(header_name("x-api-key"))],
        client_id_header: Some(header_name("x-client")),
        sanitize: true,
    };
    filtered(Filter::ApiKeyAuth(Arc::new(authentication))).header("x-api-key", "key")
}

pub(super) fn basic_auth() -> Case {
    let hash = PasswordHash::Sha1(SecretText::new(&BASE64_STANDARD.encode(Sha1::digest("password"))));
    let authentication = BasicAuthentication {
        secret: origin("Secret", "users"),
        users: vec![BasicAuthUser { name: SecretText::new("user"), hash }],
        username_header: Some(header_name("x-user")),
    };
    let credentials = format!("Basic {}", BASE64_STANDARD.encode("user:password"));
    filtered(Filter::BasicAuth(Arc::new(authentication))).header("authorization", &credentials)
}

pub(super) fn jwt() -> Vec<Case> {
    let key = SigningKey::from_secret(&[7; 32], "key");
    let provider = JwtProvider {
        name: "provider".into(),
        issuer: None,
        audiences: Vec::new(),
        jwks: JwksSource::Local(KeySet::parse(jwks(&[&key]).as_bytes()).unwrap()),
        locations: vec![TokenLocation::Header {
            name: header_name("authorization"),
            prefix: "Bearer ".into(),
        }],
        claim_headers: vec![ClaimHeader {
            claim: "sub".into(),
            path: Vec::new(),
            header: header_name("x-user"),
        }],
        recompute_route: false,
    };
    let case = filtered(Filter::Jwt(Arc::new(JwtAuthentication {
        policy: origin("SecurityPolicy", "jwt"),
        providers: vec![provider],
        requirement: JwtRequirement::Required,
    })));
    let with_claims = |claims| case.clone().header("authorization", &format!("Bearer {}", key.sign(&claims)));

    // Parsed claims are many times as large as their JSON, and these are too large for the worker's cache.
    let many_claims = with_claims(json!({"sub": "user", "groups": vec!["g"; 3000]})).named("token of 16 KB");
    let mut cases = both_heads(with_claims(json!({"sub": "user"})));
    cases.push(Case { requests: FEW_REQUESTS, ..many_claims });
    cases
}

pub(super) fn authorization(filter: fn(Arc<AuthorizationRules>) -> Filter) -> Case {
    let allow_loopback = AuthorizationRule {
        action: AuthorizationAction::Allow,
        client_networks: Some(vec!["127.0.0.0/8".parse().unwrap()].into()),
        ..AuthorizationRule::default()
    };
    filtered(filter(Arc::new(AuthorizationRules {
        rules: vec![allow_loopback],
        default_action: AuthorizationAction::Deny,
        geo_ip: GeoIpDatabases::default(),
    })))
}

pub(super) fn client_certificate() -> Case {
    filtered(Filter::ClientCertificate(Arc::new(ClientCertificateCheck {
        secret: origin("Secret", "ca"),
        mode: ClientMode::VerifyIfGiven,
        error_page: None,
        subject: None,
        passes_certificate: true,
    })))
}

/// A limit for each value of a header that all requests have.
pub(super) fn rate_limit_rule() -> RateLimitRule {
    let headers = vec![(header_name("x-user"), ValueSelector::Distinct)];
    RateLimitRule {
        policy: origin("BackendTrafficPolicy", "limit"),
        index: 0,
        selector: ClientSelector { headers, ..ClientSelector::default() },
        requests: REQUEST_LIMIT,
        unit: RateLimitUnit::Second,
        shadow_mode: false,
        response_headers: Some(true),
    }
}

pub(super) fn local_rate_limit() -> Case {
    let limit = LocalRateLimit { rules: vec![rate_limit_rule()] };
    filtered(Filter::LocalRateLimit(limit)).header("x-user", "user")
}

pub(super) fn client_rate_limit() -> Case {
    filtered(Filter::ClientRateLimit(Arc::new(ClientRateLimit {
        owner: origin("Ingress", "site"),
        requests: REQUEST_LIMIT,
        unit: RateLimitUnit::Second,
        burst: REQUEST_LIMIT,
        exempt: Vec::new().into(),
        status: 503,
    })))
}

pub(super) fn client_concurrency_limit() -> Case {
    filtered(Filter::ClientConcurrencyLimit(Arc::new(ClientConcurrencyLimit {
        owner: origin("Ingress", "site"),
        requests: REQUEST_LIMIT,
        exempt: Vec::new().into(),
        status: 503,
    })))
}
