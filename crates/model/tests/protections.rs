//! What counts as a protection, and as a weaker one.

#![cfg(test)]

use std::sync::Arc;

use portcullis_model::{
    Access, Action, CaSet, CertificateChecks, ClientMode, ClientValidation, Failure, FailureReason, Filter,
    FilterKind, Forward, HeaderName, Listener, ListenerProtocol, ProtectionCategory, ProtectionComparer,
    ProtectionKind, Protections, Reach, Rule, RuleId, Timeouts, TlsOptions, TlsServer, XfccMode, XfccOptions,
};
use portcullis_testkit::ListenerBuilder;
use portcullis_testkit::model::origin;
use serde_json::{Value, json};

fn listener() -> Listener {
    Listener::clone(&ListenerBuilder::new(origin("Gateway", "gw"), "web").build())
}

fn rule(filters: &[Filter]) -> Rule {
    Rule {
        id: RuleId { route: origin("HTTPRoute", "r"), index: 0, name: None },
        matches: Vec::new(),
        filters: filters.to_vec(),
        action: Action::Forward(Forward { backends: Vec::new() }),
        timeouts: Timeouts::default(),
        retry: None,
        options: None,
    }
}

fn served(listener: &Listener, filters: &[Filter]) -> Protections {
    let mut protections = Protections::of_request(listener, &rule(filters));
    protections.set_reach(Reach::Content);
    protections
}

fn loss(old: &Protections, new: &Protections) -> String {
    let loss = ProtectionComparer::default().compare(old, new);
    let lost = loss.lost.iter().map(|category| format!("lost {category}"));
    let weakened = loss.weakened.iter().map(|category| format!("weakened {category}"));
    lost.chain(weakened).collect::<Vec<_>>().join(", ")
}

/// A filter from its serialized form, in which `edit` replaces some fields.
fn filter(name: &str, mut fields: Value, edit: &Value) -> Filter {
    fields.as_object_mut().unwrap().extend(edit.as_object().unwrap().clone());
    serde_json::from_str(&json!({name: fields}).to_string()).unwrap()
}

fn password() -> Filter {
    filter("basicAuth", json!({"secret": origin("Secret", "users"), "users": []}), &json!({}))
}

fn addresses(action: &str, default: &str) -> Filter {
    let rules = json!([{"action": action, "clientNetworks": ["10.0.0.0/8"]}]);
    filter("authorization", json!({"rules": rules, "defaultAction": default}), &json!({}))
}

fn token(edit: &Value) -> Filter {
    let fields = json!({"policy": origin("SecurityPolicy", "p"), "providers": [], "requirement": "required"});
    filter("jwt", fields, edit)
}

fn csrf(edit: &Value) -> Filter {
    let fields = json!({"additionalOrigins": [], "shadowShare": {"numerator": 0, "denominator": 1}});
    filter("csrf", fields, edit)
}

fn concurrency_limit(edit: &Value) -> Filter {
    let fields = json!({"owner": origin("Ingress", "i"), "requests": 5, "exempt": [], "status": 503});
    filter("clientConcurrencyLimit", fields, edit)
}

fn certificate(edit: &Value) -> Filter {
    let fields =
        json!({"secret": origin("Secret", "ca"), "mode": "allowValidOnly", "passesCertificate": false});
    filter("clientCertificate", fields, edit)
}

fn script(source: &str) -> Filter {
    filter("lua", json!({"name": "s", "source": source, "access": "unrestricted"}), &json!({}))
}

#[test]
fn each_protecting_filter_has_one_category() {
    let names = |is_selected: &dyn Fn(FilterKind) -> bool| {
        let kinds = FilterKind::VARIANTS.iter().copied().filter(|kind| is_selected(*kind));
        kinds.map(FilterKind::name).collect::<Vec<_>>().join(" ")
    };
    for (category, expected) in [
        (ProtectionCategory::Authentication, "auth apiKeyAuth basicAuth oidc jwt forwardAuth"),
        (ProtectionCategory::Authorization, "authorization addressFilter"),
        (ProtectionCategory::ClientCertificate, "clientCertificate"),
        (ProtectionCategory::CsrfCheck, "csrf"),
        (ProtectionCategory::Extension, "lua extProc wasm dynamicModule"),
        (
            ProtectionCategory::RateLimit,
            "localRateLimit globalRateLimit clientRateLimit clientConcurrencyLimit",
        ),
        (ProtectionCategory::Snippet, "directives"),
    ] {
        assert_eq!(names(&|kind| kind.protection_category() == Some(category)), expected);
    }
    for (group, expected) in [
        (ProtectionKind::RateLimit, "localRateLimit globalRateLimit"),
        (ProtectionKind::RequestCheck, "csrf clientRateLimit directives clientConcurrencyLimit"),
    ] {
        assert_eq!(names(&|kind| kind.protection() == Some(group)), expected);
    }
}

#[test]
fn access_is_restricted_only_by_what_some_client_cannot_pass() {
    let unedited = json!({});
    for (filter, expected) in [
        (csrf(&unedited), Access::Open),
        (concurrency_limit(&unedited), Access::Open),
        (token(&json!({"requirement": "optional"})), Access::Open),
        (certificate(&json!({"mode": "verifyIfGiven"})), Access::Open),
        (addresses("allow", "allow"), Access::Open),
        (addresses("deny", "allow"), Access::Filtered),
        (script(""), Access::Filtered),
        (addresses("allow", "deny"), Access::KnownClients),
        (password(), Access::KnownClients),
        (token(&unedited), Access::KnownClients),
        (certificate(&unedited), Access::KnownClients),
        (certificate(&json!({"mode": "verifyIfGiven", "subject": "CN=ann"})), Access::KnownClients),
    ] {
        assert_eq!(served(&listener(), std::slice::from_ref(&filter)).access(), expected, "{filter:?}");
    }
}

#[test]
fn a_filter_is_weaker_if_it_lets_a_request_pass_that_it_stopped() {
    let unedited = json!({});
    let shadow = |numerator: u32| csrf(&json!({"shadowShare": {"numerator": numerator, "denominator": 2}}));
    let requirement = |name: &str| token(&json!({"requirement": name}));
    for (old, new, expected) in [
        (vec![addresses("allow", "deny")], vec![password()], "lost authorization, lost denial by default"),
        (vec![password()], vec![token(&unedited)], ""),
        (vec![password(), token(&unedited)], vec![password()], "weakened authentication"),
        (vec![requirement("required")], vec![requirement("optional")], "lost authentication"),
        (vec![requirement("optional")], vec![requirement("failOpen")], "weakened authentication"),
        (vec![requirement("optional")], vec![], ""),
        (vec![shadow(0)], vec![shadow(1)], "weakened CSRF check"),
        (vec![shadow(0)], vec![shadow(2)], "lost CSRF check"),
        (vec![shadow(0)], vec![csrf(&json!({"additionalOrigins": ["*"]}))], "weakened CSRF check"),
        (vec![shadow(0)], vec![csrf(&json!({"additionalOrigins": ["a.test"]}))], ""),
        (vec![script("a"), script("b")], vec![script("a")], "weakened extension"),
        (vec![script("a")], vec![script("b")], ""),
        (vec![concurrency_limit(&unedited)], vec![concurrency_limit(&json!({"requests": 50}))], ""),
        (
            vec![concurrency_limit(&unedited)],
            vec![concurrency_limit(&json!({"exempt": ["::/0"]}))],
            "weakened rate limit",
        ),
        (
            vec![certificate(&unedited)],
            vec![certificate(&json!({"mode": "verifyIfGiven"}))],
            "weakened client certificate",
        ),
    ] {
        assert_eq!(
            loss(&served(&listener(), &old), &served(&listener(), &new)),
            expected,
            "{old:?} to {new:?}"
        );
    }
}

#[test]
fn nothing_is_lost_by_a_request_that_reaches_nothing() {
    let old = served(&listener(), &[password()]);
    for (reach, expected) in [
        (Reach::Content, "lost authentication"),
        (Reach::MissingBackend, "lost authentication"),
        (Reach::Nothing, ""),
    ] {
        let mut new = served(&listener(), &[]);
        new.set_reach(reach);
        assert_eq!(loss(&old, &new), expected, "{reach:?}");
    }
}

#[test]
fn a_rule_that_fails_in_place_of_a_protection_is_a_denial() {
    let open = served(&listener(), &[]);
    let guarded = served(&listener(), &[password()]);
    for (reason, access, expected) in [
        (FailureReason::FilterUnresolved, Access::Closed, "lost denial"),
        (FailureReason::BackendInvalid, Access::Closed, "lost denial"),
        (FailureReason::BackendGuarded, Access::Closed, "lost denial"),
        (FailureReason::RuleInvalid, Access::Closed, ""),
        (FailureReason::NoBackends, Access::Open, ""),
    ] {
        let action = Action::Fail(Failure { status: 500, reason, message: "".into() });
        let mut failing = Protections::of_request(&listener(), &Rule { action, ..rule(&[]) });
        assert_eq!(failing.access(), access, "{reason:?}");
        assert_eq!([loss(&failing, &open), loss(&failing, &guarded)], [expected, ""], "{reason:?}");
        failing.set_exception_from(&rule(&[password()]));
        assert_eq!(loss(&failing, &guarded), expected, "{reason:?}");
    }
}

fn validating(mode: ClientMode, checks: &Value) -> Listener {
    let checks: CertificateChecks = serde_json::from_value(checks.clone()).unwrap();
    let validation =
        ClientValidation { mode, authorities: Arc::new(CaSet::empty()), checks: Arc::new(checks) };
    let server = TlsServer {
        certificates: Vec::new(),
        options: TlsOptions::default(),
        clients: Some(Arc::new(validation)),
        by_host: Arc::default(),
    };
    Listener { protocol: ListenerProtocol::Https(Some(Arc::new(server))), ..listener() }
}

#[test]
fn the_validation_of_a_listener_is_weaker_without_one_of_its_checks() {
    let required = |checks: Value| served(&validating(ClientMode::AllowValidOnly, &checks), &[]);
    let in_mode = |mode| served(&validating(mode, &json!({})), &[]);
    let named = |value: Value| required(json!({"subjectAltNames": [{"kind": "dns", "value": value}]}));
    for (case, old, new) in [
        ("CRLs", required(json!({"crls": ["a"]})), required(json!({}))),
        ("issuers", required(json!({"crls": ["a"]})), required(json!({"crls": ["a"], "crlLeafOnly": true}))),
        ("expiry", required(json!({})), required(json!({"allowExpired": true}))),
        ("names", named(json!({"suffix": ".test"})), named(json!({"regex": ".*"}))),
        ("chain", in_mode(ClientMode::VerifyIfGiven), in_mode(ClientMode::AllowInsecureFallback)),
    ] {
        assert_eq!([loss(&old, &new), loss(&new, &old)], ["weakened client certificate", ""], "{case}");
    }
}

#[test]
fn a_client_must_not_describe_its_own_certificate() {
    let with = |mode, removed: &[&str]| {
        let mut listener = validating(ClientMode::AllowValidOnly, &json!({}));
        let headers = &mut Arc::make_mut(&mut listener.client).headers;
        headers.xfcc = Some(XfccOptions { mode, details: Vec::new() });
        headers.early_request.remove = removed.iter().filter_map(|name| HeaderName::new(name)).collect();
        served(&listener, &[])
    };
    for (new, expected) in [
        (with(XfccMode::AppendForward, &[]), "weakened client certificate"),
        (with(XfccMode::AppendForward, &["x-forwarded-client-cert"]), ""),
        (with(XfccMode::Sanitize, &[]), ""),
    ] {
        assert_eq!(loss(&with(XfccMode::SanitizeSet, &[]), &new), expected);
    }
}
