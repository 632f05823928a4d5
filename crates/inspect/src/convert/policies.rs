//! The settings of a rule that need a SecurityPolicy or a BackendTrafficPolicy.

use portcullis_api::ingress::Annotation;
use portcullis_api::{FieldPath, Kind, Object, ObjectKey};
use portcullis_model::{
    AuthorizationAction, AuthorizationRule, AuthorizationRules, ClientRateLimit, Compression, ContentCoding,
    ForwardAuth, HashKey, LoadBalancer, Origin, RateLimitUnit, Rule, WeightedBackend,
};
use serde_json::{Value, json};

use super::output::duration;
use super::rules::{Inexpressible, RuleConverter};

const EVERYONE: [&str; 2] = ["0.0.0.0/0", "::/0"];
/// The idle timeout and the retries of an Ingress without annotations. No policy is written for them.
const DEFAULT_IDLE_SECONDS: u64 = 60;
const DEFAULT_RETRIES: u32 = 2;

impl RuleConverter<'_, '_> {
    pub(super) fn authorization(
        &mut self,
        AuthorizationRules { rules, default_action, .. }: &AuthorizationRules,
    ) {
        let has_condition = |rule: &&AuthorizationRule| {
            rule.client_networks.is_some() || rule.header_pattern.is_some() || !rule.methods.is_empty()
        };
        let default =
            rules.iter().find(|rule| !has_condition(rule)).map_or(*default_action, |rule| rule.action);
        let rules: Vec<_> = rules.iter().take_while(has_condition).map(authorization_rule).collect();
        self.parts
            .policies
            .security
            .insert("authorization".into(), json!({"defaultAction": action(default), "rules": rules}));
    }

    /// The users are copied only from a file, so that the output discloses nothing of a cluster.
    pub(super) fn basic_auth(&mut self, secret: &Origin) {
        let (input, mut key) =
            (self.host.source.input, ObjectKey::new(Kind::Secret, &secret.namespace, &*secret.name));
        let users =
            match input.store.get(&key).filter(|_| input.sources.locate(&key, &FieldPath::ROOT).is_some()) {
                Some(Object::Secret(secret)) => secret.get("auth"),
                _ => None,
            };
        if let Some(users) = users {
            key = self.host.add(
                Kind::Secret,
                (secret, "-htpasswd"),
                &json!({".htpasswd": String::from_utf8_lossy(users)}),
            );
            self.differs(format_args!("the output has a copy of the password hashes, in {key}"));
        } else {
            self.differs(format_args!(
                "the routes respond with 500 until {key} has its users under the key .htpasswd"
            ));
        }
        self.parts.policies.security.insert("basicAuth".into(), json!({"users": {"name": &*key.name}}));
    }

    pub(super) fn external_auth(&mut self, auth: &ForwardAuth) -> Result<(), Inexpressible> {
        let Some(path) = auth.target.to_text() else {
            return self.inexpressible("its auth-url has variables");
        };
        let annotated = self.host.source.input.store.get(&ObjectKey::new(
            Kind::Ingress,
            &self.ingress.namespace,
            &*self.ingress.name,
        ));
        let sets_headers = |name| matches!(annotated, Some(Object::Ingress(ingress)) if ingress.has(name));
        if auth.sign_in.is_some()
            || [Annotation::AuthSnippet, Annotation::AuthProxySetHeaders].into_iter().any(sets_headers)
        {
            return self.inexpressible("extAuth has neither auth-signin nor added headers");
        }
        self.differs("the authorizer gets the request's own method and Host, no X-Original-URL, and of the client's headers only \
             Authorization and Cookie; only its 200 allows, and clients see its other responses: check that it decides the same");
        let http = json!({"backendRefs": [self.backend_object(&auth.cluster)], "pathOverride": path, "headersToBackend": auth.response_headers});
        self.parts
            .policies
            .security
            .insert("extAuth".into(), json!({"http": http, "headersToExtAuth": ["cookie"]}));
        Ok(())
    }

    pub(super) fn rate_limit(&mut self, ClientRateLimit { requests, unit, .. }: &ClientRateLimit) {
        self.differs(
            "the rate limit counts for each rule, has no burst and no exempt clients, and responds with 429",
        );
        let limit = json!({"requests": requests, "unit": if *unit == RateLimitUnit::Second { "Second" } else { "Minute" }});
        let rule = |network| json!({"clientSelectors": [{"sourceCIDR": {"type": "Distinct", "value": network}}], "limit": limit});
        self.parts.rate_limits.extend(EVERYONE.map(rule));
        self.parts
            .policies
            .traffic
            .insert("rateLimit".into(), json!({"local": {"rules": self.parts.rate_limits}}));
    }

    pub(super) fn compression(&mut self, Compression { compressors, media_types }: &Compression) {
        if !media_types.is_empty() {
            self.differs("the default media types are compressed, not the listed ones");
        }
        let written = compressors.iter().map(|one| {
            let (kind, field) =
                if one.coding == ContentCoding::Brotli { ("Brotli", "brotli") } else { ("Gzip", "gzip") };
            json!({"type": kind, field: {}, "minContentLength": one.min_length})
        });
        self.parts.policies.traffic.insert("compressor".into(), written.collect());
    }

    /// Timeouts, retries and load balancing.
    pub(super) fn traffic_policy(&mut self, rule: &Rule) {
        self.differs(
            "timeouts and retries that are not set are those of any route, not nginx's 60 s and three tries",
        );
        let cluster = rule
            .backends()
            .first()
            .and_then(WeightedBackend::cluster)
            .and_then(|key| self.host.source.resolved.model.clusters.get(key));
        let idle = rule
            .options
            .as_ref()
            .and_then(|options| options.stream_idle_timeout)
            .filter(|time| time.as_secs() != DEFAULT_IDLE_SECONDS);
        let http = idle.map(|time| json!({"streamIdleTimeout": duration(time), "requestTimeout": "0s"}));
        let tcp = cluster
            .and_then(|cluster| cluster.policy.connect_timeout)
            .map(|time| json!({"connectTimeout": duration(time)}));
        let retry = rule.retry.as_ref().filter(|retry| retry.attempts != DEFAULT_RETRIES || !retry.codes.is_empty()).map(|retry| {
            let triggers = ["connect-failure"].into_iter().chain((!retry.codes.is_empty()).then_some("retriable-status-codes"));
            json!({"numRetries": retry.attempts, "retryOn": {"triggers": Vec::from_iter(triggers), "httpStatusCodes": retry.codes}})
        });
        let fields = [
            ("timeout", (http.is_some() || tcp.is_some()).then(|| json!({"http": http, "tcp": tcp}))),
            ("retry", retry),
            ("loadBalancer", cluster.and_then(|cluster| load_balancer(&cluster.policy.load_balancer))),
        ];
        self.parts
            .policies
            .traffic
            .extend(fields.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))));
    }
}

fn action(action: AuthorizationAction) -> &'static str {
    if action == AuthorizationAction::Allow { "Allow" } else { "Deny" }
}

fn authorization_rule(rule: &AuthorizationRule) -> Value {
    // A JSON string is a CEL string too.
    let expression = rule.header_pattern.as_ref().map(|(name, pattern)| {
        let (name, pattern) = (json!(name), json!(format!("^(?:{})$", pattern.as_str())));
        format!("{name} in request.headers && request.headers[{name}].matches({pattern})")
    });
    let networks =
        rule.client_networks.as_ref().map_or(json!(EVERYONE), |networks| json!(networks.as_slice()));
    json!({
        "action": action(rule.action),
        "principal": expression.is_none().then(|| json!({"clientCIDRs": networks})),
        "operation": (!rule.methods.is_empty()).then(|| json!({"methods": rule.methods})),
        "cel": expression,
    })
}

fn load_balancer(balancer: &LoadBalancer) -> Option<Value> {
    let hash = match balancer {
        LoadBalancer::RoundRobin => return Some(json!({"type": "RoundRobin"})),
        LoadBalancer::LeastRequest => return Some(json!({"type": "LeastRequest"})),
        LoadBalancer::ConsistentHash(hash) => match hash.keys.first()? {
            HashKey::SourceAddress => json!({"type": "SourceIP"}),
            HashKey::Header(name) => json!({"type": "Headers", "headers": [{"name": name}]}),
            HashKey::QueryParameter(name) => json!({"type": "QueryParams", "queryParams": [{"name": name}]}),
            HashKey::Cookie(cookie) => json!({"type": "Cookie", "cookie": {"name": cookie.name}}),
        },
        _ => return None,
    };
    Some(json!({"type": "ConsistentHash", "consistentHash": hash}))
}
