//! Extracts the references between objects.
//!
//! References to unknown kinds are skipped, since the store cannot hold their targets.

use portcullis_api::backend_cluster::{BackendCluster, ClusterBackendRef, SingleBackendRef};
use portcullis_api::custom_response::CustomResponse;
use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::extension_policy::EnvoyExtensionPolicySpec;
use portcullis_api::gateway::Gateway;
use portcullis_api::grpc_route::GrpcFilter;
use portcullis_api::http_filter::HttpFilter;
use portcullis_api::kind::canonical_group;
use portcullis_api::listener::Listener;
use portcullis_api::references::{
    BackendObjectRef, BackendRef, LocalObjectKeyRef, LocalObjectRef, ObjectRef, ParentRef, PolicyTargetRef,
    SecretObjectRef,
};
use portcullis_api::security_policy::SecurityPolicySpec;
use portcullis_api::{Kind, Object, ObjectKey};

/// The annotation in which a generated object has the `controllerName` of the controller that maintains it.
pub const CONTROLLER_ANNOTATION: &str = "portcullis.dev/controller";

/// The label by which an EndpointSlice names its Service.
pub const SERVICE_NAME: &str = "kubernetes.io/service-name";

/// The namespace of a GatewayClass's parameters when the reference names none.
pub const PARAMETERS_NAMESPACE: &str = "default";

/// The parent under which routes with `useDefaultGateways` are indexed. No object can have this name.
#[must_use]
pub fn any_default_gateway() -> ObjectKey {
    ObjectKey::new(Kind::Gateway, "", "*")
}

/// A reference field. Its namespace defaults to the referrer's.
trait Reference {
    fn target(&self, own_namespace: &str) -> Option<ObjectKey>;
}

/// Implements [`Reference`] for these types. Those after `local` have no `namespace` field.
macro_rules! references {
    ($($ty:ty),+) => { $(impl Reference for $ty {
        fn target(&self, own_namespace: &str) -> Option<ObjectKey> {
            let namespace = self.namespace.as_ref().map_or(own_namespace, |namespace| namespace.as_str());
            key(self.group.as_str(), self.kind.as_str(), namespace, self.name.as_str())
        }
    })+ };
    (local $($ty:ty),+) => { $(impl Reference for $ty {
        fn target(&self, own_namespace: &str) -> Option<ObjectKey> {
            key(self.group.as_str(), self.kind.as_str(), own_namespace, self.name.as_str())
        }
    })+ };
}

references!(
    ParentRef,
    BackendRef,
    BackendObjectRef,
    SecretObjectRef,
    ObjectRef,
    ClusterBackendRef,
    SingleBackendRef,
    portcullis_api::references::ParentGatewayRef,
    portcullis_api::http_route::HttpBackendRef,
    portcullis_api::grpc_route::GrpcBackendRef
);
references!(local LocalObjectRef, LocalObjectKeyRef);

fn key(group: &str, kind: &str, namespace: &str, name: &str) -> Option<ObjectKey> {
    Some(ObjectKey::new(Kind::of_reference(canonical_group(group), kind)?, namespace, name))
}

/// Passes the target of each reference to `visit`. `own_namespace` is that of the referring object.
struct Targets<'a> {
    own_namespace: &'a str,
    visit: &'a mut dyn FnMut(ObjectKey),
}

impl Targets<'_> {
    fn visit(&mut self, reference: &impl Reference) {
        if let Some(target) = reference.target(self.own_namespace) {
            (self.visit)(target);
        }
    }

    /// A policy is indexed under its intended target, even if the target's kind or group is misspelt.
    fn visit_policy_targets<'r>(
        &mut self,
        policy: Kind,
        references: impl IntoIterator<Item = &'r PolicyTargetRef>,
    ) {
        for reference in references {
            if let Some(kind) = policy.intended_target(reference.group.as_str(), reference.kind.as_str()) {
                (self.visit)(ObjectKey::new(kind, self.own_namespace, reference.name.as_str()));
            }
        }
    }

    fn visit_all<'r, R: Reference + 'r>(&mut self, references: impl IntoIterator<Item = &'r R>) {
        for reference in references {
            self.visit(reference);
        }
    }
}

/// Calls `visit` with every object that this one attaches or refers to, possibly more than once.
pub fn each_target(object: &Object, visit: &mut dyn FnMut(ObjectKey)) {
    let key = object.key();
    visit_parents(object, &key.namespace, visit);
    visit_references(object, &key.namespace, visit);
}

/// Calls `visit` with every object that this one refers to without attaching to it, possibly more than once.
pub fn each_reference(object: &Object, visit: &mut dyn FnMut(ObjectKey)) {
    visit_references(object, &object.key().namespace, visit);
}

/// The objects that this one attaches to.
pub(crate) fn visit_parents(object: &Object, own_namespace: &str, visit: &mut dyn FnMut(ObjectKey)) {
    let mut targets = Targets { own_namespace, visit };
    match object {
        Object::ListenerSet(set) => targets.visit(&set.spec.parent_ref),
        Object::BackendTlsPolicy(policy) => {
            targets.visit_policy_targets(object.kind(), &policy.spec.target_refs);
        }
        Object::XBackendTrafficPolicy(policy) => targets.visit_all(&policy.spec.target_refs),
        Object::XTelemetryPolicy(policy) => targets.visit_all(&policy.spec.target_refs),
        Object::EnvoyPatchPolicy(policy) => targets.visit_all([&policy.spec.target_ref]),
        Object::EndpointSlice(slice) => {
            let labels = slice.metadata.labels.as_ref();
            if let Some(service) = labels.and_then(|labels| labels.get(SERVICE_NAME)) {
                (targets.visit)(ObjectKey::new(Kind::Service, own_namespace, service.as_str()));
            }
        }
        other => match other.policy() {
            Some(policy) => targets.visit_policy_targets(other.kind(), policy.references()),
            None => targets.visit_all(other.route_parents().into_iter().flatten()),
        },
    }
}

/// The objects that this one refers to other than as its parent.
pub(crate) fn visit_references(object: &Object, own_namespace: &str, visit: &mut dyn FnMut(ObjectKey)) {
    let mut targets = Targets { own_namespace, visit };
    match object {
        Object::GatewayClass(class) => {
            let mut targets = Targets { own_namespace: PARAMETERS_NAMESPACE, visit: targets.visit };
            targets.visit_all(&class.spec.parameters_ref);
        }
        Object::Gateway(gateway) => visit_gateway(gateway, &mut targets),
        Object::ListenerSet(set) => visit_listeners(&set.spec.listeners, &mut targets),
        Object::HttpRoute(route) => {
            for rule in &route.spec.rules {
                visit_http_filters(&rule.filters, &mut targets);
                for backend in &rule.backend_refs {
                    targets.visit(backend);
                    visit_http_filters(&backend.filters, &mut targets);
                }
            }
        }
        Object::GrpcRoute(route) => {
            for rule in &route.spec.rules {
                visit_grpc_filters(&rule.filters, &mut targets);
                for backend in &rule.backend_refs {
                    targets.visit(backend);
                    visit_grpc_filters(&backend.filters, &mut targets);
                }
            }
        }
        Object::TlsRoute(route) => targets.visit_all(route.spec.rules.iter().flat_map(|r| &r.backend_refs)),
        Object::TcpRoute(route) => targets.visit_all(route.spec.rules.iter().flat_map(|r| &r.backend_refs)),
        Object::UdpRoute(route) => targets.visit_all(route.spec.rules.iter().flat_map(|r| &r.backend_refs)),
        other => visit_settings(other, &mut targets),
    }
}

/// The references of policies, backends and other objects that hold settings.
fn visit_settings(object: &Object, targets: &mut Targets<'_>) {
    match object {
        Object::BackendTlsPolicy(policy) => targets.visit_all(&policy.spec.validation.ca_certificate_refs),
        Object::Backend(backend) => {
            if let Some(tls) = &backend.spec.tls {
                targets.visit_all(&tls.ca_certificate_refs);
                targets.visit_all(&tls.client_certificate_ref);
            }
        }
        Object::EnvoyProxy(proxy) => visit_envoy_proxy(&proxy.spec, targets),
        Object::ClientTrafficPolicy(policy) => {
            if let Some(validation) = policy.spec.tls.as_ref().and_then(|tls| tls.client_validation.as_ref())
            {
                targets.visit_all(&validation.ca_certificate_refs);
                targets.visit_all(validation.crl.iter().flat_map(|crl| &crl.refs));
            }
        }
        Object::BackendTrafficPolicy(policy) => {
            let responses = policy.spec.response_override.iter().filter_map(|entry| entry.response.as_ref());
            targets.visit_all(responses.filter_map(body_reference));
        }
        Object::SecurityPolicy(policy) => visit_security_policy(&policy.spec, targets),
        Object::EnvoyExtensionPolicy(policy) => visit_extension_policy(&policy.spec, targets),
        Object::HttpRouteFilter(filter) => {
            targets.visit_all(filter.spec.direct_response.as_ref().and_then(body_reference));
            targets.visit_all(
                filter.spec.credential_injection.iter().map(|inject| &inject.credential.value_ref),
            );
        }
        Object::XBackend(backend) => {
            let tls = &backend.spec.tls;
            targets.visit_all(tls.validation.iter().flat_map(|validation| &validation.ca_certificate_refs));
            targets.visit_all(&tls.client_certificate_ref);
        }
        Object::XTelemetryPolicy(policy) => {
            let providers = policy.spec.tracing.iter().filter_map(|tracing| tracing.provider.as_ref());
            targets.visit_all(providers.map(|provider| &provider.backend_ref));
        }
        _ => {}
    }
}

fn visit_security_policy(spec: &SecurityPolicySpec, targets: &mut Targets<'_>) {
    targets.visit_all(spec.api_key_auth.iter().flat_map(|auth| &auth.credential_refs));
    targets.visit_all(spec.basic_auth.iter().map(|auth| &auth.users));
    if let Some(auth) = &spec.ext_auth {
        auth.grpc.iter().for_each(|service| visit_service(&service.backend, targets));
        auth.http.iter().for_each(|service| visit_service(&service.backend, targets));
        targets.visit_all(auth.context_extensions.iter().flat_map(|extension| &extension.value_ref));
    }
    for provider in spec.jwt.iter().flat_map(|jwt| &jwt.providers) {
        provider.remote_jwks.iter().for_each(|jwks| visit_service(&jwks.backend, targets));
        targets.visit_all(provider.local_jwks.iter().flat_map(|jwks| &jwks.value_ref));
    }
    if let Some(oidc) = &spec.oidc {
        visit_service(&oidc.provider.backend, targets);
        targets.visit_all(oidc.client_id_ref.iter().chain([&oidc.client_secret]));
    }
}

fn visit_extension_policy(spec: &EnvoyExtensionPolicySpec, targets: &mut Targets<'_>) {
    spec.ext_proc.iter().for_each(|processor| visit_service(&processor.backend, targets));
    targets.visit_all(spec.lua.iter().flat_map(|script| &script.value_ref));
    for code in spec.wasm.iter().map(|module| &module.code) {
        let tls =
            code.http.iter().flat_map(|http| &http.tls).chain(code.image.iter().flat_map(|image| &image.tls));
        targets.visit_all(tls.map(|tls| &tls.ca_certificate_ref));
        targets.visit_all(code.image.iter().flat_map(|image| &image.pull_secret_ref));
    }
}

fn visit_service(service: &BackendCluster, targets: &mut Targets<'_>) {
    targets.visit_all(&service.backend_ref);
    targets.visit_all(&service.backend_refs);
}

fn body_reference(response: &CustomResponse) -> Option<&LocalObjectRef> {
    response.body.as_ref()?.value_ref.as_ref()
}

fn visit_gateway(gateway: &Gateway, targets: &mut Targets<'_>) {
    let spec = &gateway.spec;
    targets.visit_all(spec.infrastructure.iter().filter_map(|i| i.parameters_ref.as_ref()));
    if let Some(tls) = &spec.tls {
        targets.visit_all(tls.backend.iter().filter_map(|backend| backend.client_certificate_ref.as_ref()));
        if let Some(frontend) = &tls.frontend {
            let ports = frontend.per_port.iter().map(|port| &port.tls);
            let validations = ports.chain([&frontend.default]).filter_map(|tls| tls.validation.as_ref());
            targets.visit_all(validations.flat_map(|validation| &validation.ca_certificate_refs));
        }
    }
    visit_listeners(&spec.listeners, targets);
}

fn visit_envoy_proxy(spec: &EnvoyProxySpec, targets: &mut Targets<'_>) {
    targets.visit_all(spec.backend_tls.iter().filter_map(|tls| tls.client_certificate_ref.as_ref()));
    let Some(telemetry) = &spec.telemetry else { return };
    let logs = telemetry.access_log.iter().flat_map(|log| &log.settings);
    for sink in logs.flat_map(|log| &log.sinks) {
        targets.visit_all(sink.als.iter().flat_map(|als| &als.backend_refs));
        targets.visit_all(sink.open_telemetry.iter().flat_map(|sink| &sink.backend_refs));
    }
    for sink in telemetry.metrics.iter().flat_map(|metrics| &metrics.sinks) {
        targets.visit_all(sink.open_telemetry.iter().flat_map(|sink| &sink.backend_refs));
    }
    targets.visit_all(telemetry.tracing.iter().flat_map(|tracing| &tracing.provider.backend_refs));
}

fn visit_listeners(listeners: &[Listener], targets: &mut Targets<'_>) {
    for listener in listeners {
        targets.visit_all(listener.tls.iter().flat_map(|tls| &tls.certificate_refs));
        for filter in listener.filters.iter().flat_map(|filters| &filters.requests) {
            targets.visit_all(filter.external_auth.iter().map(|auth| &auth.backend_ref));
            targets.visit_all(&filter.extension_ref);
        }
    }
}

fn visit_http_filters(filters: &[HttpFilter], targets: &mut Targets<'_>) {
    for filter in filters {
        targets.visit_all(filter.request_mirror.iter().map(|mirror| &mirror.backend_ref));
        targets.visit_all(filter.external_auth.iter().map(|auth| &auth.backend_ref));
        targets.visit_all(&filter.extension_ref);
    }
}

fn visit_grpc_filters(filters: &[GrpcFilter], targets: &mut Targets<'_>) {
    for filter in filters {
        targets.visit_all(filter.request_mirror.iter().map(|mirror| &mirror.backend_ref));
        targets.visit_all(&filter.extension_ref);
    }
}
