//! Generates random traffic policies, and works out which of them apply without asking the resolver.
//!
//! Their settings have the same effect on every request. A BackendTrafficPolicy has a rate limit of zero for requests
//! that name its level in [`LIMIT_HEADER`], and replaces 429 by a status of its own. A ClientTrafficPolicy identifies
//! itself in [`CLIENT_POLICY_HEADER`], and sets a request header that rules match on.

use std::collections::BTreeMap;

use fastrand::Rng;
use serde_json::{Value, json};

use crate::differential::requests::Request;
use crate::differential::resources::{marker, object};

/// The request header that rate limits select on. Its value is one of [`LEVELS`].
pub(crate) const LIMIT_HEADER: &str = "x-limit";
/// The levels at which policies attach.
pub(crate) const LEVELS: [&str; 4] = ["gateway", "listener", "route", "rule"];
/// The response header in which a ClientTrafficPolicy identifies itself.
pub(crate) const CLIENT_POLICY_HEADER: &str = "x-client-policy";

const STRATEGIC_MERGE: &str = "StrategicMerge";
const JSON_MERGE: &str = "JSONMerge";

/// What a policy attaches to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Target {
    Gateway,
    Listener(String),
    Route(String),
    Rule(String, usize),
}

impl Target {
    /// Its entry of [`LEVELS`], and the status by which its policy replaces 429.
    fn level(&self) -> (&'static str, u16) {
        match self {
            Target::Gateway => (LEVELS[0], 430),
            Target::Listener(_) => (LEVELS[1], 431),
            Target::Route(_) => (LEVELS[2], 432),
            Target::Rule(..) => (LEVELS[3], 433),
        }
    }

    /// A policy's `targetRefs`, for the Gateway or for a route of this kind.
    fn references(&self, kind: &Value) -> Value {
        let mut reference = match self {
            Target::Gateway => json!({ "name": "web" }),
            Target::Listener(name) => json!({ "name": "web", "sectionName": name }),
            Target::Route(name) => json!({ "name": name }),
            Target::Rule(name, index) => json!({ "name": name, "sectionName": format!("rule-{index}") }),
        };
        reference["group"] = "gateway.networking.k8s.io".into();
        reference["kind"] = kind.clone();
        json!([reference])
    }
}

/// The settings of a BackendTrafficPolicy, or of two that are merged.
#[derive(Clone, Debug, Default)]
pub(crate) struct BackendPolicy {
    /// The values of [`LIMIT_HEADER`] that it rejects.
    limited: Vec<&'static str>,
    /// The status that replaces 429.
    status: Option<u16>,
    merge_type: Option<&'static str>,
    /// Whether it has a value that cannot be enforced.
    pub(crate) is_invalid: bool,
}

impl BackendPolicy {
    fn generate(random: &mut Rng, target: &Target) -> BackendPolicy {
        let (level, status) = target.level();
        let is_on_route = matches!(target, Target::Route(_) | Target::Rule(..));
        let merge_types = [None, Some(STRATEGIC_MERGE), Some(JSON_MERGE)];
        BackendPolicy {
            limited: if random.u8(..4) > 0 { vec![level] } else { Vec::new() },
            status: random.bool().then_some(status),
            merge_type: if is_on_route { merge_types[random.usize(..merge_types.len())] } else { None },
            is_invalid: is_on_route && random.u8(..12) == 0,
        }
    }

    fn spec(&self) -> Value {
        let mut spec = json!({});
        if let Some(level) = self.limited.first() {
            let selector = json!({ "headers": [{ "name": LIMIT_HEADER, "value": level }] });
            let rule = json!({ "clientSelectors": [selector], "limit": { "requests": 0, "unit": "Hour" } });
            spec["rateLimit"] = json!({ "local": { "rules": [rule] } });
        }
        if let Some(status) = self.status {
            let matches = json!({ "statusCodes": [{ "type": "Value", "value": 429 }] });
            spec["responseOverride"] = json!([{ "match": matches, "response": { "statusCode": status } }]);
        }
        if let Some(merge_type) = self.merge_type {
            spec["mergeType"] = merge_type.into();
        }
        if self.is_invalid {
            spec["routingType"] = "Unknown".into();
        }
        spec
    }

    /// A strategic merge appends rate limit rules, and a JSON merge replaces them. Both replace response overrides.
    fn merged_over(mut self, parent: BackendPolicy) -> BackendPolicy {
        let Some(merge_type) = self.merge_type else { return self };
        if merge_type == STRATEGIC_MERGE || self.limited.is_empty() {
            self.limited.extend(parent.limited);
        }
        BackendPolicy { status: self.status.or(parent.status), ..self }
    }

    /// The status with which a rate limit rejects this request, if one does.
    pub(crate) fn rejection(&self, request: &Request) -> Option<u16> {
        let is_limited = self.limited.iter().any(|level| request.headers.contains(&(LIMIT_HEADER, *level)));
        is_limited.then_some(self.status.unwrap_or(429))
    }
}

/// The settings of a ClientTrafficPolicy.
pub(crate) struct ClientPolicy {
    /// The value of [`CLIENT_POLICY_HEADER`], which differs from round to round.
    pub(crate) marker: String,
    /// A request header that it sets before rules are matched.
    pub(crate) request_header: Option<(&'static str, &'static str)>,
}

impl ClientPolicy {
    fn spec(&self) -> Value {
        let set = |name: &str, value: &str| json!({ "set": [{ "name": name, "value": value }] });
        let mut headers = json!({ "lateResponseHeaders": set(CLIENT_POLICY_HEADER, &self.marker) });
        if let Some((name, value)) = self.request_header {
            headers["earlyRequestHeaders"] = set(name, value);
        }
        json!({ "headers": headers })
    }
}

/// The policies of one round.
#[derive(Default)]
pub(crate) struct Policies {
    backend: BTreeMap<Target, BackendPolicy>,
    client: BTreeMap<Target, ClientPolicy>,
    /// Their manifests.
    pub(crate) objects: Vec<Value>,
}

impl Policies {
    /// Generates policies for the Gateway with these listeners and for these routes. Half of the rounds have none.
    pub(crate) fn generate(
        random: &mut Rng,
        round: usize,
        listeners: &[Value],
        routes: &[Value],
    ) -> Policies {
        let mut policies = Policies::default();
        if random.bool() {
            return policies;
        }
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let gateway = json!("Gateway");
        policies.add_backend_policy(random, 70, Target::Gateway, &gateway);
        policies.add_client_policy(random, 50, Target::Gateway, round);
        for listener in listeners.iter().filter(|listener| listener["hostname"] != marker(round)) {
            let target = Target::Listener(text(&listener["name"]));
            policies.add_backend_policy(random, 25, target.clone(), &gateway);
            // The plaintext listeners of a port must agree on their client settings.
            if listener["protocol"] == "HTTPS" {
                policies.add_client_policy(random, 25, target, round);
            }
        }
        for route in routes {
            let name = text(&route["metadata"]["name"]);
            policies.add_backend_policy(random, 40, Target::Route(name.clone()), &route["kind"]);
            for index in 0..route["spec"]["rules"].as_array().unwrap().len() {
                policies.add_backend_policy(random, 25, Target::Rule(name.clone(), index), &route["kind"]);
            }
        }
        policies
    }

    /// Adds a policy with a probability of `percent`. `kind` is that of the target.
    fn add_backend_policy(&mut self, random: &mut Rng, percent: u8, target: Target, kind: &Value) {
        if random.u8(..100) < percent {
            let policy = BackendPolicy::generate(random, &target);
            self.add_object("BackendTrafficPolicy", policy.spec(), target.references(kind));
            self.backend.insert(target, policy);
        }
    }

    /// Adds a policy with a probability of `percent`.
    fn add_client_policy(&mut self, random: &mut Rng, percent: u8, target: Target, round: usize) {
        if random.u8(..100) < percent {
            let marker = format!("{round}/{}", self.objects.len());
            let policy = ClientPolicy { marker, request_header: random.bool().then_some(("x-want", "1")) };
            self.add_object("ClientTrafficPolicy", policy.spec(), target.references(&json!("Gateway")));
            self.client.insert(target, policy);
        }
    }

    fn add_object(&mut self, kind: &str, mut spec: Value, references: Value) {
        spec["targetRefs"] = references;
        self.objects.push(object(kind, &format!("p{}", self.objects.len()), &spec));
    }

    /// The effective BackendTrafficPolicy of a rule on a listener. Without any, it has no settings.
    pub(crate) fn backend_policy(&self, listener: &str, route: &str, rule: usize) -> BackendPolicy {
        let closest =
            |targets: [Target; 2]| targets.iter().find_map(|target| self.backend.get(target)).cloned();
        let parent = closest([Target::Listener(listener.to_owned()), Target::Gateway]).unwrap_or_default();
        match closest([Target::Rule(route.to_owned(), rule), Target::Route(route.to_owned())]) {
            Some(own) => own.merged_over(parent),
            None => parent,
        }
    }

    /// The effective ClientTrafficPolicy of a listener.
    pub(crate) fn client_policy(&self, listener: &str) -> Option<&ClientPolicy> {
        self.client.get(&Target::Listener(listener.to_owned())).or_else(|| self.gateway_client_policy())
    }

    /// The ClientTrafficPolicy of listeners that have none of their own, such as those of [`marker`].
    pub(crate) fn gateway_client_policy(&self) -> Option<&ClientPolicy> {
        self.client.get(&Target::Gateway)
    }
}
