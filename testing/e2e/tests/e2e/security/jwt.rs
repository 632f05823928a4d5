//! SecurityPolicy `jwt` on both engines: which tokens pass, and what backends learn of them.

mod recompute_route;
mod remote_jwks;

use portcullis_e2e::{Case, Engine, Engines, manifests};
use portcullis_testkit::jwt::{Algorithm, SigningKey, base64url, jwks, unix_time};
use serde_json::{Value, json};

const NOT_THREE_PARTS: &str =
    "Jwt is not in the form of Header.Payload.Signature with two dots and 3 sections";
const NO_MATCHING_KEY: &str = "Jwks doesn't have key to match kid or alg from Jwt";
const WRONG_SIGNATURE: &str = "Jwt verification fails";

/// A provider with these inline keys. `fields` are further fields, in YAML flow style.
fn provider(name: &str, keys: &[&SigningKey], fields: &str) -> String {
    format!("{{name: {name}, localJWKS: {{inline: '{}'}}, {fields}}}", jwks(keys))
}

/// A route for the prefix `/name`, whose policy has these providers and further fields of `jwt`.
fn route(name: &str, providers: &str, fields: &str) -> String {
    manifests::secured_route(name, &format!("jwt: {{providers: [{providers}], {fields}}}"))
}

fn bearer(name: &str, target: &str, token: &str) -> Case {
    Case::get(name, target).header("authorization", &format!("Bearer {token}"))
}

/// Valid claims for the issuer `idp` and the audience `api`, with these changes.
fn claims(changes: &Value) -> Value {
    let mut claims = json!({"iss": "idp", "aud": "api", "sub": "ann", "exp": unix_time() + 600});
    claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    claims
}

#[test]
fn valid_tokens_pass_and_forged_ones_do_not() {
    use Algorithm::{EdDsa, Es256, Es384, Es512, Hs256, Ps256, Rs256};
    let algorithms = [Rs256, Ps256, Es256, Es384, Es512, EdDsa, Hs256];
    let keys = algorithms.map(|algorithm| SigningKey::generate(algorithm, &format!("{algorithm:?}")));
    let fields = "issuer: idp, audiences: [api, 'https://b.test/']";
    let Some(engines) = Engines::start(&route("a", &provider("p", &keys.each_ref(), fields), "")) else {
        return;
    };
    let valid = claims(&json!({}));
    engines.check(&keys.each_ref().map(|key| bearer(&key.jwk()["kid"].to_string(), "/a", &key.sign(&valid))));

    let (rsa, now) = (&keys[0], unix_time());
    let with = |name: &str, changes: Value| bearer(name, "/a", &rsa.sign(&claims(&changes)));
    engines.check(&[
        with("one of several audiences", json!({"aud": ["other", "b.test"]})),
        with("clocks may differ", json!({"exp": now - 30, "nbf": now + 30})),
        bearer("exp is optional", "/a", &rsa.sign(&json!({"iss": "idp", "aud": "api"}))),
        bearer("kid is optional", "/a", &rsa.sign_with_header(&json!({"alg": "RS256"}), &valid)),
        with("expired", json!({"exp": now - 120}))
            .status(401)
            .response_body("Jwt is expired")
            .response_header("www-authenticate", r#"Bearer realm="http://a.test/a", error="invalid_token""#),
        with("not yet valid", json!({"nbf": now + 120})).status(401).response_body("Jwt not yet valid"),
        with("wrong issuer", json!({"iss": "idp2"}))
            .status(401)
            .response_body("Jwt issuer is not configured"),
        with("wrong audience", json!({"aud": "x"}))
            .status(403)
            .response_body("Audiences in Jwt are not allowed"),
        with("exp as text", json!({"exp": "0"})).status(401),
        bearer("no issuer", "/a", &rsa.sign(&json!({"aud": "api"}))).status(401),
        bearer("no audience", "/a", &rsa.sign(&json!({"iss": "idp"}))).status(403),
        Case::get("no token", "/a")
            .status(401)
            .response_body("Jwt is missing")
            .response_header("www-authenticate", r#"Bearer realm="http://a.test/a""#),
    ]);
    engines.check(&forgeries(rsa, &valid));
}

/// Requests with tokens that `key` did not sign.
fn forgeries(key: &SigningKey, claims: &Value) -> Vec<Case> {
    let valid = key.sign(claims);
    let (header, signature) = (valid.split('.').next().unwrap(), valid.rsplit('.').next().unwrap());
    let unsigned = format!("{}.{}", base64url(r#"{"alg":"none"}"#), base64url(claims.to_string()));
    let tampered = format!("{header}.{}.{signature}", base64url(claims.to_string().replace("ann", "bob")));
    let public_key_as_secret = SigningKey::from_secret(key.verification_key(), "Rs256").sign(claims);
    let own_key = SigningKey::generate(Algorithm::Es256, "Es256");
    let embedded = own_key.sign_with_header(&json!({"alg": "ES256", "jwk": own_key.jwk()}), claims);
    let forged = |name: &str, token: &str| bearer(name, "/a", token).status(401);
    vec![
        forged("alg none", &format!("{unsigned}.")).response_body(NOT_THREE_PARTS),
        forged("alg none with a signature", &format!("{unsigned}.{signature}"))
            .response_body("Jwt header [alg] is not supported"),
        forged("RSA key as HMAC secret", &public_key_as_secret),
        forged("changed claims", &tampered).response_body(WRONG_SIGNATURE),
        forged("another key", &own_key.sign(claims)).response_body(WRONG_SIGNATURE),
        forged("a key in the header", &embedded).response_body(WRONG_SIGNATURE),
        forged("unknown kid", &SigningKey::generate(Algorithm::EdDsa, "x").sign(claims))
            .response_body(NO_MATCHING_KEY),
        forged("a second, forged header", &valid).header("authorization", &format!("Bearer {tampered}")),
        forged("a second, valid header", &tampered).header("authorization", &format!("Bearer {valid}")),
        bearer("a forged parameter too", &format!("/a?access_token={tampered}"), &valid).status(401),
        bearer("a forged header too", &format!("/a?access_token={valid}"), &tampered).status(401),
    ]
}

#[test]
fn tokens_are_read_where_the_policy_says_and_required_unless_it_says_otherwise() {
    let [key, other] = ["k", "other"].map(|id| SigningKey::generate(Algorithm::EdDsa, id));
    let plain = provider("p", &[&key], "issuer: idp, claimToHeaders: [{claim: sub, header: x-user}]");
    let sources = "extractFrom: {headers: [{name: X-Token}, {name: x-key, valuePrefix: jwt=}], cookies: [c], params: [p]}";
    let from_config_map =
        "{name: p, localJWKS: {type: ValueRef, valueRef: {group: '', kind: ConfigMap, name: keys}}}";
    let yaml = [
        route("default", &plain, ""),
        route("listed", &provider("p", &[&key], sources), ""),
        route("optional", &plain, "optional: true"),
        route("open", &plain, "failOpen: true"),
        route("two", &format!("{plain}, {}", provider("q", &[&other], "issuer: other")), ""),
        route("map", from_config_map, ""),
        manifests::config_map("keys", &[("jwks", &jwks(&[&key]))]),
        route("unusable", r#"{name: p, localJWKS: {inline: '{"keys": [{"kty": "EC"}]}'}}"#, ""),
        manifests::route("public", ""),
    ];
    let Some(engines) = Engines::start(&yaml.concat()) else { return };
    let (token, expired) = (key.sign(&claims(&json!({}))), key.sign(&claims(&json!({"exp": 1}))));
    let of_other = other.sign(&json!({"iss": "other"}));
    let spoofed = |case: Case| case.header("x-user", "root");
    engines.check(&[
        bearer("the header is forwarded", "/default", &token)
            .backend_header("authorization", &format!("Bearer {token}")),
        Case::get("access_token", &format!("/default?access_token={token}")),
        Case::get("the scheme's case", "/default").header("authorization", &format!("bearer {token}")),
        Case::get("an invalid token in that case", "/default")
            .header("authorization", "bearer a.b.c")
            .status(401),
        Case::get("a header", "/listed").header("x-token", &token),
        Case::get("a header with a prefix", "/listed").header("x-key", &format!("jwt={token}")),
        Case::get("a cookie", "/listed").header("cookie", &format!("a=b; c={token}")),
        Case::get("a parameter", &format!("/listed?p={token}")),
        bearer("a list replaces the defaults", "/listed", &token).status(401).response_body("Jwt is missing"),
        spoofed(Case::get("optional, no token", "/optional")).no_backend_header("x-user"),
        bearer("optional, expired", "/optional", &expired).status(401),
        bearer("optional, wrong issuer", "/optional", &of_other).status(401),
        spoofed(bearer("failOpen, expired", "/open", &expired)).no_backend_header("x-user"),
        bearer("failOpen, valid", "/open", &token).backend_header("x-user", "ann"),
        spoofed(bearer("any provider suffices", "/two", &of_other)).no_backend_header("x-user"),
        bearer("the issuer's error counts", "/two", &expired).status(401).response_body("Jwt is expired"),
        bearer("keys from a ConfigMap", "/map", &token),
        bearer("an unusable key set fails closed", "/unusable", &token).status(500),
        spoofed(Case::get("other routes keep the header", "/public")).backend_header("x-user", "root"),
    ]);
}

#[test]
fn claims_reach_headers_and_authorization() {
    let key = SigningKey::generate(Algorithm::EdDsa, "k");
    let copied = provider("p", &[&key], "claimToHeaders: [{claim: user.name, header: X-User-Name}]");
    let rule = "{action: Allow, principal: {jwt: {provider: p, scopes: [write]}}}";
    let scoped = format!("jwt: {{providers: [{copied}]}}, authorization: {{rules: [{rule}]}}");
    let by_path =
        provider("p", &[&key], "claimToHeaders: [{claimPath: [user.name, a.b], header: x-user-name}]");
    let yaml =
        route("a", &copied, "") + &route("path", &by_path, "") + &manifests::secured_route("scoped", &scoped);
    let Some(engines) = Engines::start(&yaml) else { return };
    let named = |name: Value| {
        bearer(&name.to_string(), "/a", &key.sign(&json!({"user": {"name": name}})))
            .header("x-user-name", "root")
            .header("x_user-name", "root")
    };
    let scope = |scope: &str| bearer(scope, "/scoped", &key.sign(&json!({"scope": scope})));
    engines.check(&[
        named(json!("ann")).backend_header("x-user-name", "ann").no_backend_header("x_user-name"),
        named(json!(1_700_000_000)).backend_header("x-user-name", "1700000000"),
        named(json!(1.5)).backend_header("x-user-name", "1.500000"),
        named(json!(true)).backend_header("x-user-name", "true"),
        named(json!(["a", 1])).backend_header("x-user-name", "WyJhIiwxXQ=="),
        named(json!(null)).no_backend_header("x-user-name"),
        named(json!("")).no_backend_header("x-user-name"),
        named(json!("a\r\nx-admin: 1")).only(Engine::Native).status(401),
        named(json!("a\r\nx-admin: 1")).only(Engine::Envoy).status(503),
        bearer("the keys of a path may have dots", "/path", &key.sign(&json!({"user.name": {"a.b": "ann"}})))
            .backend_header("x-user-name", "ann"),
        bearer("and are not split", "/path", &key.sign(&json!({"user": {"name": {"a": {"b": "ann"}}}})))
            .header("x-user-name", "root")
            .no_backend_header("x-user-name"),
        scope("read write"),
        scope("read writer").status(403),
    ]);
}
