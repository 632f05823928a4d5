//! The scenario with a protected Ingress, whose host another namespace claims.

use fastrand::Rng;
use portcullis_api::ingress::{ANNOTATION_PREFIX, CONFIG_MAP_ANNOTATION, NGINX_CONTROLLER};
use serde_json::{Map, Value, json};

use super::{ADMIN, GATEWAY, GATEWAY_API, Scenario};

const NETWORKING: &str = "networking.k8s.io";

const PROTECTIONS: [&[(&str, &str)]; 4] = [
    &[("auth-type", "basic"), ("auth-secret", "users")],
    &[("whitelist-source-range", "192.0.2.0/24")],
    &[("configuration-snippet", "deny all;")],
    &[("ssl-passthrough", "true")],
];

impl Scenario {
    pub(super) fn add_ingresses(&mut self, rng: &mut Rng) {
        let namespace = self.namespace.clone();
        self.documents[ADMIN]["spec"]["hostnames"] = json!(["elsewhere.test"]);
        for listener in self.documents[GATEWAY]["spec"]["listeners"].as_array_mut().unwrap() {
            listener["allowedRoutes"] = json!({"namespaces": {"from": "All"}});
        }
        let gateway = json!({"apiGroup": GATEWAY_API, "kind": "Gateway", "name": "web", "namespace": namespace, "scope": "Namespace"});
        let class = json!({
            "metadata": {"annotations": {CONFIG_MAP_ANNOTATION: format!("{namespace}/nginx")}},
            "spec": {"controller": NGINX_CONTROLLER, "parameters": gateway},
        });
        self.add(NETWORKING, "IngressClass", &namespace, class);
        let config =
            self.add("", "ConfigMap", "nginx", json!({"data": {"allow-snippet-annotations": "true"}}));
        let users = json!({"stringData": {"auth": "ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="}});
        let users = self.add("", "Secret", "users", users);

        self.add_ingress("public", &[], ("Prefix", "/"));
        let paths = [("Prefix", "/admin"), ("Exact", "/admin/users"), ("ImplementationSpecific", "/admin")];
        let path = rng.choice(paths).unwrap();
        let guarded = self.add_ingress("admin", rng.choice(PROTECTIONS).unwrap(), path);
        (self.protection, self.references) =
            ((guarded, "/metadata/annotations".to_owned()), vec![config, users]);

        let first_of_tenant = self.documents.len();
        let app: Vec<Value> =
            self.documents.iter().filter(|it| it["metadata"]["name"] == "app").cloned().collect();
        self.documents.extend(app);
        self.add_ingress("canary", &[("canary", "true"), ("canary-weight", "100")], path);
        self.add_ingress("admin", &[], path);
        for document in &mut self.documents[first_of_tenant..] {
            document["metadata"]["namespace"] = json!(format!("tenant-{namespace}"));
        }
    }

    fn add_ingress(
        &mut self,
        name: &str,
        annotations: &[(&str, &str)],
        (path_type, path): (&str, &str),
    ) -> usize {
        let annotations: Map<String, Value> = annotations
            .iter()
            .map(|(name, value)| (format!("{ANNOTATION_PREFIX}{name}"), json!(value)))
            .collect();
        let path = json!({"path": path, "pathType": path_type, "backend": {"service": {"name": "app", "port": {"number": 80}}}});
        let spec = json!({"ingressClassName": self.namespace, "rules": [{"host": self.covered.host, "http": {"paths": [path]}}]});
        self.add(NETWORKING, "Ingress", name, json!({"metadata": {"annotations": annotations}, "spec": spec}))
    }
}
